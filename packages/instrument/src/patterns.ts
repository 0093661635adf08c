// Finds regular expressions that can do more work than the price of a search counts.

/**
 * Matches one token of a regular expression (an escape, a character class, the start of a group or another character) and its
 * quantifier.
 */
const TOKEN = /(\\.|\[(?:\\.|[^\\\]])*\]|\((?:\?(?:<?[=!]|:|<\w+>))?|.)(?:([*+?]|\{\d+(?:,\d*)?\})\??)?/gsy;

interface Group {
  readonly isLookaround: boolean;
  /**
   * Whether the group's current alternative (the part since its last `|`) contains an unbounded repetition, such as `*` or `+`,
   * in the tokens that were scanned so far.
   */
  isFar: boolean;
  /**
   * Whether any alternative of this group of the regular expression contains an unbounded repetition, such as `*`, in the part
   * that was scanned so far.
   */
  mayBeFar: boolean;
}

/**
 * Returns the reason why counted code may not use this regular expression, or undefined if it may. A pattern is refused if it can
 * do more work than a search is charged for, or can overflow the stack. This function does not look for backtracking.
 */
export function refusalOfPattern(pattern: string, flags: string): string | undefined {
  const groups: Group[] = [{ isLookaround: false, isFar: false, mayBeFar: false }];
  for (const [, atom = "", quantifier = ""] of pattern.matchAll(TOKEN)) {
    if (atom.startsWith("(")) groups.push({ isLookaround: /[=!]$/.test(atom), isFar: false, mayBeFar: false });
    else if (atom === "|") groups.at(-1)!.isFar = false;
    else {
      const inner = atom === ")" ? groups.pop() : undefined;
      const group = groups.at(-1)!;
      const isUnlimited = /^[*+]$|,\}$/.test(quantifier);
      // A repeated group uses stack for each pass, and the size at which that stack overflows depends on the version of V8.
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
