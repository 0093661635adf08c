// The workloads whose clients use the keys of the history. They differ in the interface.
import type { Value } from "@quorate/sim";
import { pause } from "@quorate/test-kit";
import type { KeyClient, KeyKind, Request } from "../key-history.ts";
import type { Endpoint } from "../replicas.ts";
import type { Soak, Workload } from "../soak.ts";

export interface Interface {
  readonly name: string;
  readonly kinds: readonly KeyKind[];
  /**
   * Connects a client of this protocol, such as Redis or etcd, to a replica, and signs in. Rejects with a `Failure` if that
   * fails.
   */
  open(endpoint: Endpoint): Promise<KeyClient>;
}

const CLIENTS = 2;
const MEAN_PAUSE_MS = 150;
const RETRY_MS = 300;
/** The number of requests after which a client moves to another replica, so that new members get clients too. */
const REQUESTS_PER_CONNECTION = 50;
const SWAP = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('set', KEYS[1], ARGV[2]) return 1";

/**
 * Takes a function that runs a Redis command, and returns a function that performs the soak's requests with it: read, write,
 * append and compare-and-set. It serves all client protocols that can carry Redis commands.
 */
export const asCommands =
  (run: (words: readonly [string, ...string[]]) => Promise<unknown>) =>
  async ({ f, key, value }: Request): Promise<Value> => {
    if (f === "cas") return (await run(["EVAL", SWAP, "1", key, ...value])) === 1;
    if (f === "read") return (await run(key.startsWith("list:") ? ["LRANGE", key, "0", "-1"] : ["GET", key])) as Value;
    await run([f === "write" ? "SET" : "RPUSH", key, value]);
    return true;
  };

export function useKeys({ history, journal, replicas, rng }: Soak, { kinds, name, open }: Interface): Workload {
  async function useConnection(index: number): Promise<boolean> {
    const endpoint = replicas.endpoint(index);
    const opened = await journal.attempt("sign-in", () => open(endpoint));
    let failure = opened.type === "ok" ? undefined : opened;
    if (opened.type === "ok") {
      for (let count = 0; count < REQUESTS_PER_CONNECTION && failure === undefined && !journal.isOver; count++) {
        await pause(rng.exponential(MEAN_PAUSE_MS));
        failure = await history.send(name, opened.value, history.next(rng.pick(kinds), rng));
      }
      opened.value.close();
    }
    if (failure === undefined) return true;
    if (!failure.isOfFault && !(failure.isOfAccess && !replicas.members.includes(index)))
      journal.problem(`${name} at ${endpoint.name}: unexpected error ${failure.code}: ${failure.message}`);
    return false;
  }
  async function runClient(): Promise<void> {
    while (!journal.isOver) if (!(await useConnection(rng.pick(replicas.members)))) await pause(RETRY_MS);
  }
  return { name, run: async () => void (await Promise.all(Array.from({ length: CLIENTS }, runClient))) };
}

/**
 * Reads every shared key of this client protocol from one replica, and records these reads in the history for the linearizability
 * checker.
 */
export async function readAll(
  { history, journal }: Soak,
  { kinds, open }: Interface,
  endpoint: Endpoint,
): Promise<void> {
  const client = await journal.repeat("sign-in", () => open(endpoint));
  for (const key of kinds.flatMap((kind) => history.keys(kind)))
    while (await history.send("last reads", client, { f: "read", key, value: null })) await pause(RETRY_MS);
  client.close();
}
