// The reasons why some of Redis's own tests fail on Quorate, matched by the title of the test.
const REASONS: readonly (readonly [titles: RegExp, reason: string])[] = [
  [
    /script timeout|Timedout|function kill|script kill|load timeout/i,
    "A script ends when it reaches its step limit. So the server is never busy with it, and there is nothing to end.",
  ],
  [/RESTORE can set/, "`IDLETIME` and `FREQ` of `RESTORE` have no effect."],
  [/evict/, "Keys are evicted at the end of a commit."],
  [
    /Circular BRPOPLPUSH/,
    "Between the two moves, other clients can see the element in the other list. The test passes if the replicas are fast.",
  ],
  [/ziplist of various encodings/, "The order of insertion is kept only if all fields fit into 1,900 bytes."],
  [
    /LIMIT/,
    "The test sets `stream-node-max-entries`. Quorate ignores this parameter: with `~`, a command removes blocks of 100 entries.",
  ],
  [/last access time/, "The time of the last use is kept only under an `lru` policy."],
  [/PFDEBUG|HyperLogLog self test|sparse to dense|cache invalidation/, "It examines the internal form of the value."],
  [/trim on SET with big value/, "It runs only with the allocator jemalloc."],
  [/MIGRATE/, "`MIGRATE` does not exist."],
  [
    /default user is off|translate back command permissions/,
    "The test disables its own user, and goes on. Here, the connections of a disabled user get `NOAUTH` at once.",
  ],
  [/Delete a user that the client is using/, "The connection gets `NOAUTH`; Redis closes it."],
  [/errors in the context of Lua/, "`ACL LOG` lacks the commands that a script was refused."],
  [/In transaction queue publish/, "`SUBSCRIBE` is refused in a transaction for every user."],
  [/block all DEBUG subcommands/, "It needs two databases and `DEBUG`, and fails on Redis in this run too."],
  [/sort with ACL/, "`SORT` with a pattern is refused, but with `NOPERM`."],
  [
    /odd commands for key permissions/,
    "`MIGRATE` does not exist. A test of `npm run test:all` compares the other commands.",
  ],
  [/hidden configs|good replicas/, "The parameter has no meaning here."],
  [/PEXPIREAT with big integer/, "The latest expiry is in the year 10889."],
  [/Consistent eval error reporting/, "Commands that a script calls are counted as calls, not as errors."],
  [/GETKEYSANDFLAGS/, "The flags of keys say only whether a command writes."],
  [
    /key type changed with SET|WATCH while still blocked/,
    "The read and the write travel separately, so that the write can be first.",
  ],
];

/** The titles of the Redis tests that are skipped on Quorate, because they would lock all later tests out of the server. */
export const LOCKING_OUT: readonly string[] = ["When default user is off, new connections are not authenticated"];

export const NO_REASON = "not examined yet";

export function reasonFor(title: string): string {
  return REASONS.find(([titles]) => titles.test(title))?.[1] ?? NO_REASON;
}
