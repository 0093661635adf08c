// Finds the strings in any `Map` or `Set` whose hash in V8 depends on no secret seed. Clients can make such keys collide.

const HASHED_LENGTH_MAX = 16_383;

/**
 * Starts to watch all `Map` and `Set` objects for string keys that V8 hashes without its random seed, and that a client could
 * therefore choose to collide. Returns a function that stops watching, and returns the first characters of each such key.
 */
export function observeUnseededKeys(): () => readonly string[] {
  const { set } = Map.prototype;
  const { add } = Set.prototype;
  const found: string[] = [];
  const check = (key: unknown): void => {
    if (typeof key === "string" && (key.length > HASHED_LENGTH_MAX || /^[1-9][0-9]{0,9}$/.test(key)))
      found.push(key.slice(0, 10));
  };
  Map.prototype.set = function (key, value) {
    check(key);
    return set.call(this, key, value);
  };
  Set.prototype.add = function (key) {
    check(key);
    return add.call(this, key);
  };
  return () => {
    Map.prototype.set = set;
    Set.prototype.add = add;
    return found;
  };
}
