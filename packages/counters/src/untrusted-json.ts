// Parses JSON of clients and peers in a time that its length bounds, so that its price and its size limits hold.
//
// `JSON.parse` puts each string of up to 10 characters into a hash table. Older versions of Node.js hash a string of digits by its
// value (CVE-2026-21717), so a megabyte of chosen numbers takes half a minute. On these versions, such strings bypass `JSON.parse`.
//
// From Node.js 24 on, `JSON.parse` can replace a key that has an escape by a key of an earlier text (nodejs/node#63785). Replicas
// would then differ, so on all versions, such keys are parsed separately.

/** For each major version, the first release with a seeded hash. All releases from version 26 on have one. */
const REPAIRED = ["20.20.2", "22.22.2", "24.14.1", "25.8.2"];
const SHORT_NUMBER = /"(?:\d|\\u003\d){1,10}"/;
const ONLY_SHORT_NUMBER = /^"(?:\d|\\u003\d){1,10}"$/;
/** Matches from the last escape of a key to its colon. */
const ESCAPED_KEY = /\\.[^"\\]*"\s*:/;
const HUGE_INDEX = 2 ** 30;
const SHAPED_KEYS_MAX = 8;
const SEPARATORS = ",: \t\r\n";

export function hashesDigitsByValue(nodeVersion: string): boolean {
  const rankOf = (version: string): number =>
    version.split(".", 3).reduce((rank, part) => 1000 * rank + Number.parseInt(part, 10), 0);
  const repaired = REPAIRED.find((version) => version.split(".")[0] === nodeVersion.split(".")[0]) ?? "26.0.0";
  return rankOf(nodeVersion) < rankOf(repaired);
}

const NODE_VERSION = (globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node;
const IS_VULNERABLE = NODE_VERSION !== undefined && hashesDigitsByValue(NODE_VERSION);

/** Returns the value that `JSON.parse` should return, and throws a `SyntaxError` for the same texts. */
export function parseUntrustedJson(text: string): unknown {
  const needsTokens = ESCAPED_KEY.test(text) || (IS_VULNERABLE && SHORT_NUMBER.test(text));
  return needsTokens ? parseByTokens(String(text)) : JSON.parse(text);
}

/** Parses JSON without passing a string of digits to `JSON.parse`. It does not recurse, so no result depends on the stack. */
export function parseByTokens(text: string): unknown {
  // This checks the syntax. The added letter is inside a string, or else the text is invalid with and without it.
  JSON.parse(text.replace(/"(?=\d|\\u003)/g, '"x'));
  /** The keys and values of all unfinished arrays and objects. */
  const items: unknown[] = [];
  const starts: number[] = [];
  for (let at = 0; at < text.length; ) {
    const first = text[at++]!;
    if (first === "[" || first === "{") starts.push(items.length);
    else if (first === "]") items.push(items.splice(starts.pop()!));
    else if (first === "}") items.push(objectOf(items.splice(starts.pop()!)));
    else if (!SEPARATORS.includes(first)) {
      const start = at - 1;
      at = first === '"' ? endOfString(text, at) : endOfLiteral(text, at);
      const token = text.slice(start, at);
      items.push(ONLY_SHORT_NUMBER.test(token) ? token.slice(1, -1).replaceAll("\\u003", "") : JSON.parse(token));
    }
  }
  return items[0];
}

function objectOf(keysAndValues: readonly unknown[]): object {
  // V8 rebuilds the shapes of an object when a repeated key changes the type of a field, which takes seconds for 1,000 keys.
  // An object that starts without a prototype is a table and has no shapes, but it takes too much memory for a few keys.
  const object: Record<string, unknown> = keysAndValues.length > 2 * SHAPED_KEYS_MAX ? Object.create(null) : {};
  if (keysAndValues.some((item, at) => at % 2 === 0 && /^\d/.test(item as string))) {
    // After such an index, V8 keeps the numeric keys of the object in a table. Otherwise the key "1000" would allocate 12 kB.
    object[HUGE_INDEX] = 0;
    delete object[HUGE_INDEX];
  }
  for (let at = 0; at < keysAndValues.length; at += 2) {
    // An assignment would treat the key `__proto__` specially.
    const property = { value: keysAndValues[at + 1], writable: true, enumerable: true, configurable: true };
    Object.defineProperty(object, keysAndValues[at] as string, property);
  }
  return Object.setPrototypeOf(object, Object.prototype);
}

function endOfString(text: string, from: number): number {
  let at = from;
  while (text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}

function endOfLiteral(text: string, from: number): number {
  let at = from;
  while (at < text.length && !",]}".includes(text[at]!)) at++;
  return at;
}
