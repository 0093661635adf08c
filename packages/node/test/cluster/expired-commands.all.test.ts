import { bytesOf } from "@quorate/machine";
import type { Outcome } from "@quorate/server";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

it("a command that expires during a long pause is applied afterwards, and before the next one of its origin", async () => {
  const replica = (await startCluster({ replicas: 1 })).replicas[0]!;
  const origin = {};
  const increment = (pauseMsMax: number, key: string): Promise<Outcome> =>
    new Promise((resolve) => {
      const words = ["INCR", key].map(bytesOf);
      replica.submit({ words, user: "", notAfter: replica.now() + 7000, origin, pauseMsMax }, resolve);
    });
  const early = [increment(0, "fixed"), increment(60_000, "count")];
  replica.beginPause!();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 8000);
  await Promise.resolve();
  expect(await Promise.all([...early, increment(60_000, "count")])).toMatchObject([
    { reply: { text: "REJECTED the command expired before it was applied" } },
    { reply: { value: 1 } },
    { reply: { value: 2 } },
  ]);
}, 60_000);
