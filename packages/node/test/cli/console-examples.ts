// The examples of a page that show a shell: each line after a dollar sign, and what it prints.

export interface ConsoleExample {
  readonly line: string;
  readonly output: string;
}

export function consoleExamples(page: string): readonly ConsoleExample[] {
  return [...page.matchAll(/```console\n([\s\S]*?)```/g)].flatMap(([, block = ""]) =>
    block
      .split(/^\$ /m)
      .slice(1)
      .map((part) => {
        const end = part.indexOf("\n");
        return { line: part.slice(0, end), output: part.slice(end + 1).trim() };
      }),
  );
}

/**
 * Turns the expected output of a command, as a documentation page shows it, into a regular expression. `…` matches any text
 * within one line.
 */
export function outputPattern(output: string): RegExp {
  const escaped = output.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  return new RegExp(`^${escaped.replaceAll("…", "[^\\n]*?")}$`);
}

/** Returns the contents of the fenced code blocks of a Markdown page that are marked with this language. */
export function blocksOf(page: string, language = "sh"): string[] {
  return [...page.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"))].map(([, block]) => block!.trim());
}
