// Caches, which are the only state that counted code keeps between units of work. A hit and a miss leave the same counts;
// `@quorate/counters` says how.
//
// A unit pays no ops for a miss. So the caller declares the steps of a miss, whether or not this replica has the value. The
// caller also declares the steps of a hit with a long key, which compares the whole key. The limits of a cache do not bound the
// values that a unit still holds. A caller that holds many of them counts their memory itself.
import { type Filled, fill, reuse } from "@quorate/counters";
import { ByteMap } from "./byte-map.ts";
import { type ByteString, copyOf } from "./byte-string.ts";

export interface CacheLimits {
  readonly entries: number;
  /** The maximum size of all keys in the cache together. */
  readonly keyBytes: number;
}

/**
 * Returns a function that caches the results of `compute`. A result must depend only on the key, and no caller may change it.
 *
 * With `limits`, the keys are strings, and the cache is cleared when it is full. Without `limits`, the keys are objects, and a
 * value is kept as long as its key lives. In that form, the returned function passes a second argument on to `compute`, for
 * access to data that are the same for all keys.
 *
 * @example
 * const schemaOf = cached(parseSchema, { entries: 1000, keyBytes: 128 * 1024 });
 */
export function cached<Value>(compute: (key: ByteString) => Value, limits: CacheLimits): (key: ByteString) => Value;
export function cached<Key extends object, Value, Context = void>(
  compute: (key: Key, context: Context) => Value,
): (key: Key, context: Context) => Value;
export function cached<Value>(
  compute: (key: never, context: never) => Value,
  limits?: CacheLimits,
): (key: never, context: never) => Value {
  return limits === undefined ? byObject(compute) : byString(compute as (key: ByteString) => Value, limits);
}

function byObject<Key extends object, Value, Context>(
  compute: (key: Key, context: Context) => Value,
): (key: Key, context: Context) => Value {
  const entries = new WeakMap<Key, Filled<Value>>();
  return (key, context) => {
    const known = entries.get(key);
    if (known !== undefined) return reuse(known);
    const filled = fill(() => compute(key, context));
    if (filled.isWithinLimits) entries.set(key, filled);
    return filled.value;
  };
}

function byString<Value>(compute: (key: ByteString) => Value, limits: CacheLimits): (key: ByteString) => Value {
  const entries = new ByteMap<Filled<Value>>();
  let keyBytes = 0;
  return (key) => {
    const known = entries.get(key);
    if (known !== undefined) return reuse(known);
    if (entries.size >= limits.entries || keyBytes + key.length > limits.keyBytes) {
      entries.clear();
      keyBytes = 0;
    }
    // The key can be a part of a long string, which the cache must not keep in memory.
    const own = copyOf(key);
    const filled = fill(() => compute(own));
    if (filled.isWithinLimits) {
      entries.set(own, filled);
      keyBytes += key.length;
    }
    return filled.value;
  };
}
