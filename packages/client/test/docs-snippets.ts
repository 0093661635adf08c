// The code of docs/client.md.
import { readFileSync } from "node:fs";

const page = readFileSync(new URL("../../../docs/client.md", import.meta.url), "utf8");

export const snippets = [...page.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code]) => code!);

export const IMPORT = /^import \{[^}]*\} from "@quorate\/client";\n/gm;
