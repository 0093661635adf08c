// The programs of docs/embedding.md. Tests run them from source, and with the installed packages.
import { readFileSync } from "node:fs";

export interface GuideProgram {
  /** The title of the section that shows the program. */
  readonly title: string;
  readonly code: string;
  /** The lines that the program prints, according to the comments after its calls of `console.log`. */
  readonly output: readonly string[];
}

export function guidePrograms(): readonly GuideProgram[] {
  const page = readFileSync(new URL("../../../../docs/embedding.md", import.meta.url), "utf8");
  return page.split(/^## /m).flatMap((section) =>
    [...section.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code = ""]) => ({
      title: section.slice(0, section.indexOf("\n")),
      code,
      output: [...code.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text = ""]) => text),
    })),
  );
}

/** Replaces the three fixed ports of the guide by free ones. */
export const withPorts = (code: string, ports: readonly number[]): string =>
  code.replace("port: 19_101 + at", `port: ${JSON.stringify(ports)}[at]!`);
