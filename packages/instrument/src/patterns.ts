// Finds regular expressions whose work the price of a search cannot follow.

/** An escape, a class, the start of a group or another character; then its quantifier. */
const TOKEN = /(\\.|\[(?:\\.|[^\\\]])*\]|\((?:\?(?:<?[=!]|:|<\w+>))?|.)(?:([*+?]|\{\d+(?:,\d*)?\})\??)?/gsy;

interface Group {
  readonly isLookaround: boolean;
  /** Whether the present alternative has passed a repetition without a limit. */
  isFar: boolean;
  /** The same for any alternative. */
  mayBeFar: boolean;
}

/** Returns why a pattern has no price, or undefined. It does not look for backtracking. */
export function refusalOfPattern(pattern: string, flags: string): string | undefined {
  const groups: Group[] = [{ isLookaround: false, isFar: false, mayBeFar: false }];
  for (const [, atom = "", quantifier = ""] of pattern.matchAll(TOKEN)) {
    if (atom.startsWith("(")) groups.push({ isLookaround: /[=!]$/.test(atom), isFar: false, mayBeFar: false });
    else if (atom === "|") groups.at(-1)!.isFar = false;
    else {
      const inner = atom === ")" ? groups.pop() : undefined;
      const group = groups.at(-1)!;
      const isUnlimited = /^[*+]$|,\}$/.test(quantifier);
      // The size at which that stack overflows depends on the version of V8.
      if (inner !== undefined && isUnlimited)
        return "a repeated group uses stack for each pass; give it a limit, such as {1,100}";
      const isRequired = !/^([*?]|\{0\b)/.test(quantifier);
      const isChecked = inner?.mayBeFar === true && (inner.isLookaround || quantifier.startsWith("{"));
      // After a failure, the price does not learn how far the search has read.
      if (flags.includes("y") && ((group.isFar && isRequired) || isChecked))
        return "a sticky pattern must not fail after * or +; match the rest with a second pattern";
      group.isFar ||= isUnlimited || inner?.mayBeFar === true;
      group.mayBeFar ||= group.isFar;
    }
  }
  return undefined;
}
