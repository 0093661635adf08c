// Writes the command reference into docs/.
import { writeFileSync } from "node:fs";
import { commandPages } from "./command-pages.ts";

for (const [path, text] of commandPages()) writeFileSync(new URL(`../docs/${path}`, import.meta.url), text);
