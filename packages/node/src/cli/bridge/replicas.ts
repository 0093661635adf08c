// Reaches a ledger through several replicas. Requests rotate among them, because a replica can be Byzantine, and each member has
// its own step rate limit.
import { randomInt } from "node:crypto";
import { type Chain, revertOf } from "@quorate/ledger/bridge";
import type { Context } from "../base/io.ts";
import { ledgerOf } from "../base/ledger-remote.ts";
import { Remote, RemoteError } from "../base/remote.ts";

/**
 * How long the relayer sends its requests to the same replica before it moves on to the next one. Delivering a message needs ten
 * correct answers in a row. If the replica changed with each request, one Byzantine replica would take part in every delivery,
 * and could make all of them fail.
 */
const TURN_MS = 1000;
/** After a replica was unavailable, the time for which the other replicas are tried before it. */
const AVOID_MS = 10_000;

/**
 * Returns the environment variables for the cluster on one side (`A` or `B`) of the bridge. It keeps only the variables of that
 * side, and renames them: `QUORATE_A_TOKEN` becomes `QUORATE_TOKEN`. So one cluster never gets the secrets of the other.
 */
function environmentOf(side: string, env: Context["env"]): Context["env"] {
  const prefix = `QUORATE_${side}_`;
  const own = Object.entries(env).filter(([name]) => name.startsWith(prefix));
  return Object.fromEntries(own.map(([name, value]) => [name.replace(prefix, "QUORATE_"), value]));
}

/**
 * Shuffles a list in place. It is used for the order in which the relayer asks the replicas. With a fixed order, a Byzantine
 * replica could time its answers so that each retry of a message falls into its own turn again.
 */
function shuffle(list: unknown[]): void {
  for (let left = list.length; left > 0; left--) list.push(...list.splice(randomInt(left), 1));
}

/**
 * Returns a client of the ledger that rotates among the replicas at `urls`. If a replica fails, the next one gets the request.
 * That is safe, because a transaction runs at most once.
 */
export function ledgerBehind(urls: readonly string[], side: string, env: Context["env"]): Chain {
  const replicas = urls.map((url) => {
    const remote = new Remote({ url }, environmentOf(side, env));
    return { ledger: ledgerOf(remote), signs: remote.signs, avoidedUntil: 0 };
  });
  let turn = 0;
  let turnEndsAt = 0;
  const inTurn = async <Result>(ask: (ledger: Chain) => Promise<Result>): Promise<Result> => {
    const now = performance.now();
    if (now >= turnEndsAt) {
      replicas.push(replicas.shift()!);
      if (turn++ % replicas.length === 0) shuffle(replicas);
      turnEndsAt = now + TURN_MS;
    }
    const errors: RemoteError[] = [];
    for (const replica of replicas.toSorted((a, b) => Number(a.avoidedUntil > now) - Number(b.avoidedUntil > now))) {
      try {
        return await ask(replica.ledger);
      } catch (error) {
        if (revertOf(error) !== undefined) throw error;
        const failure = error instanceof RemoteError ? error : new RemoteError("failed", (error as Error).message);
        // All honest replicas refuse a wrong request. Avoiding them for that would send all requests to a Byzantine replica.
        if (failure.code !== "failed") replica.avoidedUntil = performance.now() + AVOID_MS;
        errors.push(failure);
      }
    }
    // Prefer the error of a replica that has answered, because it says more than that of a replica that is down.
    const { code, message } = errors.find((error) => error.code !== "unavailable") ?? errors[0]!;
    const text = message.replace("QUORATE_TOKEN, or give --token", `QUORATE_${side}_TOKEN`);
    throw new RemoteError(code, `cluster ${side}: ${text}`);
  };
  // The transactions of a key user are not parked, so each waits for the one with the nonce before it.
  let previous: Promise<unknown> = Promise.resolve();
  return {
    request: (method, ...parameters) => inTurn((ledger) => ledger.request(method, ...parameters)),
    run(raw) {
      const receipt = previous.then(() => inTurn((ledger) => ledger.run(raw)));
      if (replicas[0]!.signs) previous = receipt.catch(() => undefined);
      return receipt;
    },
  };
}
