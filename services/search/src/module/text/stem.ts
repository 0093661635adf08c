// The stem of an English word, by the algorithm Porter2. Indexes contain stems, so a change of a result needs a feature level.
// `Y` stands for a y that is a consonant.

type Suffixes = readonly (readonly [suffix: string, replacement: string])[];

/** Parses space-separated rules of the form `suffix>replacement`, and returns them with the longest suffix first. */
const suffixes = (rules: string): Suffixes =>
  rules
    .split(" ")
    .map((rule) => [rule.split(">")[0]!, rule.split(">")[1] ?? ""] as const)
    .sort(([left], [right]) => right.length - left.length);

const IRREGULAR = new Map([
  ...suffixes("skis>ski skies>sky dying>die lying>lie tying>tie idly>idl gently>gentl ugly>ugli early>earli only>onli"),
  ["singly", "singl"],
  ..."sky news howe atlas cosmos bias andes".split(" ").map((word) => [word, word] as const),
]);
const FINAL_AFTER_PLURAL = new Set("inning outing canning herring earring proceed exceed succeed".split(" "));

const DERIVATIONS = suffixes(
  "tional>tion enci>ence anci>ance abli>able entli>ent izer>ize ization>ize ational>ate ation>ate ator>ate alism>al aliti>al " +
    "alli>al fulness>ful ousli>ous ousness>ous iveness>ive iviti>ive biliti>ble bli>ble ogi>og fulli>ful lessli>less li",
);
const ADJECTIVES = suffixes("tional>tion ational>ate alize>al icate>ic iciti>ic ical>ic ful ness ative");
const ENDINGS = suffixes("al ance ence er ic able ible ant ement ment ent ism ate iti ous ive ize ion");
/** The suffixes that are removed only after certain letters, each with those letters. */
const PRECEDING = new Map([
  ["ogi", "l"],
  ["li", "cdeghkmnrt"],
  ["ion", "st"],
]);

const VOWEL = /[aeiouy]/;
const SHORT_SYLLABLE = /^[aeiouy][^aeiouy]$|[^aeiouy][aeiouy][^aeiouywxY]$/;

/** Returns the start of a Porter2 region: the offset after the first consonant that follows a vowel, searching from `from`. */
function regionAfter(word: string, from: number): number {
  const found = word.slice(from).search(/[aeiouy][^aeiouy]/);
  return found < 0 ? word.length : from + found + 2;
}

export function stemOf(term: string): string {
  if (!/^[a-z]{3,40}$/.test(term)) return term;
  const irregular = IRREGULAR.get(term);
  if (irregular !== undefined) return irregular;
  let word = term.includes("y") ? term.replace(/(^|[aeiouy])y/g, "$1Y") : term;
  const first = /^(?:gener|commun|arsen)/.exec(word)?.[0].length ?? regionAfter(word, 0);
  const second = regionAfter(word, first);
  word = withoutPlural(word);
  if (FINAL_AFTER_PLURAL.has(word)) return word;
  word = withoutTense(word, first).replace(/(.[^aeiouy])[yY]$/, "$1i");
  word = replaced(word, DERIVATIONS, first);
  word = replaced(word, ADJECTIVES, word.endsWith("ative") ? second : first);
  word = replaced(word, ENDINGS, second);
  const rest = word.slice(0, -1);
  const isSilent = rest.length >= second || (rest.length >= first && !SHORT_SYLLABLE.test(rest));
  if (word.endsWith("e") ? isSilent : word.endsWith("ll") && rest.length >= second) word = rest;
  return word.toLowerCase();
}

function withoutPlural(word: string): string {
  if (word.endsWith("sses")) return word.slice(0, -2);
  if (word.endsWith("ied") || word.endsWith("ies")) return word.slice(0, word.length > 4 ? -2 : -1);
  return /[^us]s$/.test(word) && VOWEL.test(word.slice(0, -2)) ? word.slice(0, -1) : word;
}

function withoutTense(word: string, region: number): string {
  const suffix = /(?:eed|ed|ing)(?:ly)?$/.exec(word)?.[0];
  if (suffix === undefined) return word;
  const rest = word.slice(0, -suffix.length);
  if (suffix.startsWith("eed")) return rest.length >= region ? `${rest}ee` : word;
  if (!VOWEL.test(rest)) return word;
  if (/([bdfgmnprt])\1$/.test(rest)) return rest.slice(0, -1);
  return /(?:at|bl|iz)$/.test(rest) || (rest.length === region && SHORT_SYLLABLE.test(rest)) ? `${rest}e` : rest;
}

/** Replaces the longest suffix that has a rule, if that suffix begins at or after the offset `region`. */
function replaced(word: string, rules: Suffixes, region: number): string {
  if (word.length <= region + 1) return word;
  const rule = rules.find(([suffix]) => word.endsWith(suffix));
  if (rule === undefined) return word;
  const rest = word.slice(0, -rule[0].length);
  return rest.length >= region && PRECEDING.get(rule[0])?.includes(rest.at(-1)!) !== false ? rest + rule[1] : word;
}
