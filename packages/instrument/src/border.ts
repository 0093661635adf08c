// The functions that both the host and the frozen realm need. Each has its own instance of this file, and copies the data that it receives.

const VALUE_OPS = 8;
const OBJECT_BYTES = 48;
const ELEMENT_BYTES = 20;
const FIELD_OPS = 32;
const FIELD_BYTES = 88;

/**
 * Returns a copy that consists of primitives and of this realm's arrays and objects. Like `JSON.stringify`, it calls `toJSON` and
 * drops functions. Unlike JSON, it keeps `NaN` and the infinities, which a reply can contain.
 */
export function copyOf<T>(given: T, charge: (ops: number, bytes: number) => void): T {
  const value = hasToJson(given) ? given.toJSON() : given;
  if (typeof value === "function") return undefined as T;
  if (typeof value !== "object" || value === null) return value as T;
  if (Array.isArray(value)) {
    charge(VALUE_OPS * (1 + value.length), OBJECT_BYTES + ELEMENT_BYTES * value.length);
    const items: unknown[] = [];
    for (let at = 0; at < value.length; at++) items.push(copyOf(value[at], charge));
    return items as T;
  }
  const fields = Object.entries(value);
  charge(VALUE_OPS + FIELD_OPS * fields.length, OBJECT_BYTES + FIELD_BYTES * fields.length);
  for (const field of fields) field[1] = copyOf(field[1], charge);
  // An assignment would treat the key `__proto__` specially.
  return Object.fromEntries(fields) as T;
}

const hasToJson = (value: unknown): value is { toJSON(): unknown } =>
  typeof value === "object" && value !== null && "toJSON" in value && typeof value.toJSON === "function";

/** Returns the function `require` for a module's bundle, which already contains the npm packages. */
export const requireOf =
  (quorate: object) =>
  (name: string): object => {
    if (/^(quorate|@quorate\/machine(\/counted)?)$/.test(name)) return quorate;
    throw new TypeError(`a module of defineModule cannot import ${name}; use a package in plain JavaScript`);
  };
