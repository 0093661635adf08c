// The programs of docs/embedding.md. Tests run them from source, and with the installed packages.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface GuideProgram {
  /** The title of the section that shows the program. */
  readonly title: string;
  readonly code: string;
  /** The lines that the program prints, according to the comments after its calls of `console.log`. */
  readonly output: readonly string[];
}

/** Matches the first line of a block that shows a file for a program to load. */
const FILE_NAME = /^\/\/ ([\w-]+\.ts)\n/;

export const guidePrograms = (): readonly GuideProgram[] => blocks().filter(({ code }) => !FILE_NAME.test(code));

/** Writes the files that the programs load into their directory. */
export function writeGuideFiles(directory: string): void {
  for (const { code } of blocks()) {
    const [, name] = FILE_NAME.exec(code) ?? [];
    if (name !== undefined) writeFileSync(join(directory, name), code);
  }
}

function blocks(): readonly GuideProgram[] {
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
