import { createCommittee } from "@quorate/core";
import { expect, it } from "vitest";
import type { EpochCore } from "../src/core.ts";
import { GONE } from "../src/messages.ts";
import { CatchUp } from "../src/sync/catch-up.ts";

function create() {
  const members = ["a", "b", "c", "d"].map((name) => ({ name, stake: 1, publicKey: new Uint8Array(0) }));
  const committee = createCommittee({ members, fault: { crash: 0, byzantine: 1 } });
  const dag = { top: 9 };
  const log = { point: { index: 7 } };
  const core = { committee, dag, committer: log, pacemaker: { linked: [true, true, true, false] } };
  return { catchUp: new CatchUp(core as unknown as EpochCore, () => undefined), dag, log };
}

it("a replica needs a snapshot until it has caught up, although old blocks yield a commit between two answers", () => {
  const { catchUp, dag, log } = create();
  for (const member of [1, 2]) {
    catchUp.reported(member, [900, 900, 900, 9]);
    catchUp.ended(member, GONE, 0, 0);
    log.point.index += 1;
    dag.top += 1;
  }
  expect(catchUp.needsState(0)).toBe(true);
  dag.top = 900;
  expect(catchUp.needsState(0)).toBe(false);
});
