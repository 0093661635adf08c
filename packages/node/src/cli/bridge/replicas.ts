// A ledger behind several replicas. They take turns, because a replica can lie, and each member has its own rate limit of steps.
import { randomInt } from "node:crypto";
import { type Chain, revertOf } from "@quorate/ledger/bridge";
import type { Context } from "../base/io.ts";
import { ledgerOf } from "../base/ledger-remote.ts";
import { Remote, RemoteError } from "../base/remote.ts";

/** A delivery needs ten true answers in a row. With a turn for each request, one false replica would spoil each delivery. */
const TURN_MS = 1000;
/** For so long after it was unavailable, a replica is asked last. */
const AVOID_MS = 10_000;

/** `QUORATE_A_TOKEN` becomes `QUORATE_TOKEN`. One cluster never gets the secrets of the other one. */
function environmentOf(side: string, env: Context["env"]): Context["env"] {
  const prefix = `QUORATE_${side}_`;
  const own = Object.entries(env).filter(([name]) => name.startsWith(prefix));
  return Object.fromEntries(own.map(([name, value]) => [name.replace(prefix, "QUORATE_"), value]));
}

/** In a fixed order, a replica could delay an answer so that its next turn meets each further attempt of a message. */
function shuffle(list: unknown[]): void {
  for (let left = list.length; left > 0; left--) list.push(...list.splice(randomInt(left), 1));
}

/** If a replica fails, the next one gets the request. That is safe, because a transaction runs at most once. */
export function ledgerBehind(urls: readonly string[], side: string, env: Context["env"]): Chain {
  const replicas = urls.map((url) => {
    const remote = new Remote({ url }, environmentOf(side, env));
    return { ledger: ledgerOf(remote), signs: remote.signs, avoidedUntil: 0 };
  });
  let [turn, turnEndsAt] = [0, 0];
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
        // All honest replicas refuse a wrong request. To avoid them would give all turns to a false one.
        if (failure.code !== "failed") replica.avoidedUntil = performance.now() + AVOID_MS;
        errors.push(failure);
      }
    }
    // A replica that has answered says more than one that is down.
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
