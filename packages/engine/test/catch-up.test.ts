import { createCommittee } from "@quorate/core";
import { expect, it } from "vitest";
import type { EpochCore } from "../src/core.ts";
import { GONE } from "../src/messages.ts";
import { CatchUp } from "../src/sync/catch-up.ts";

it("the members that have deleted the blocks supply snapshots in turn, although the same one answers last", () => {
  const members = ["a", "b", "c", "d"].map((name) => ({ name, stake: 1, publicKey: new Uint8Array(0) }));
  const committee = createCommittee({ members, fault: { crash: 0, byzantine: 1 } });
  const core = { committee, log: { point: { index: 7 } }, pace: { linked: [true, true, true, false] } };
  const catchUp = new CatchUp(core as unknown as EpochCore, () => undefined);
  for (const member of [1, 2, 0]) catchUp.ended(member, GONE, 0, 0);
  expect(Array.from({ length: 6 }, () => catchUp.nextStateSource(0))).toEqual([0, 1, 2, 0, 1, 2]);
});
