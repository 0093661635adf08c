// A custom module in the simulator. docs/simulator.md contains the following lines; a test compares them.
import { defineModule, Refusal } from "@quorate/machine";
import {
  defineScenario,
  type Exercise,
  type ExerciseContext,
  equalStakes,
  machineWorkload,
  replyValue,
} from "@quorate/sim";

export const auction = defineModule({
  name: "auction",
  commands: {
    bid(state, [item = "", amount = ""]) {
      const best = Number(state.get(item) ?? 0);
      if (Number(amount) <= best) throw new Refusal(`${best} is bid already`);
      state.set(item, Number(amount));
      return "accepted";
    },
    best: { readonly: true, run: (state, [item = ""]) => state.get(item) ?? 0 },
  },
});

// Clients read the best bid and bid more. After a bid was accepted, no client may read a lower one.
export function bidding(context: ExerciseContext): Exercise {
  let accepted = 0;
  return {
    *run(client) {
      const least = accepted;
      const read = yield* client.read(["auction.best", "lamp"]);
      if (read.kind !== "reply") return;
      const best = Number(replyValue(read.reply));
      if (best < least) context.fail(`the best bid is ${best} after ${least} was accepted`);
      const amount = best + 1 + client.rng.integer(5);
      const bid = yield* client.command(["auction.bid", "lamp", amount], { expects: ["REFUSED"] });
      if (bid.kind === "reply" && replyValue(bid.reply) === "accepted") accepted = Math.max(accepted, amount);
    },
    check({ fail, query }) {
      const best = Number(replyValue(query("auction.best", "lamp")));
      if (best < accepted) fail(`${accepted} was accepted, and the best bid at the end is ${best}`);
    },
  };
}

export const scenario = defineScenario({
  name: "auction",
  about: "bids through five replicas; one is partitioned and one loses power",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  faults: [
    { at: 300, fault: { verb: "partition", groups: [[0], [1, 2, 3, 4]] } },
    { at: 900, fault: { verb: "crash", member: 1, power: true } },
    { at: 1_500, fault: { verb: "heal" } },
    { at: 1_600, fault: { verb: "restart", member: 1 } },
  ],
  uses: machineWorkload({ modules: [auction], exercises: [{ of: bidding, weight: 1 }] }),
});
