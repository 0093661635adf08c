import { expect, it } from "vitest";
import { Deadline } from "../src/base/clock.ts";
import { agree } from "../src/request/agreement.ts";
import type { Replica } from "../src/request/replicas.ts";

it("replicas of two releases that word an error differently agree, although a Byzantine replica is silent", async () => {
  for (const words of [
    ["old", "new", "", "new"],
    ["", "old", "new", "old"],
  ]) {
    const replicas = words.map((url) => ({ url }) as Replica);
    const options = { replicas, needed: 2, hedgeMs: 1, deadline: new Deadline(60_000) };
    const agreement = await agree<string>(
      ({ url }) => new Promise((resolve) => url !== "" && resolve({ kind: "answer", value: url, text: url })),
      options,
    );
    expect(agreement).toEqual({ kind: "agreed", value: words.at(-1) });
  }
});
