// The commands of the auction. Every replica runs them in the same order, one after the other, so they need neither locks nor
// transactions.
import { defineModule, type ModuleState, Refusal } from "quorate";

export type Lot = {
  readonly open: boolean;
  readonly best: number;
  readonly bidder: string | null;
};

export const auction = defineModule({
  name: "auction",
  commands: {
    open: {
      summary: "Starts the auction of an item.",
      arguments: 1,
      run(state, [item = ""]) {
        if (state.get(item) !== undefined) throw new Refusal(`${item} already has an auction`, "EXISTS");
        state.set(item, { open: true, best: 0, bidder: null } satisfies Lot);
        return "open";
      },
    },
    end: {
      summary: "Closes the auction of an item after some milliseconds.",
      arguments: 2,
      run(state, [item = "", ms = ""], { call }) {
        find(state, item);
        // The cluster runs this command at its time, even if this replica has failed by then.
        call("TIMER.SET", `auction:${item}`, ms, "auction.close", item);
        return "ending";
      },
    },
    bid: {
      summary: "Bids on an item.",
      arguments: 3,
      run(state, [item = "", bidder = "", amount = ""]) {
        const lot = find(state, item);
        const offer = Number(amount);
        // A refusal undoes all changes of the command, and its message is sent to the caller.
        if (!lot.open) throw new Refusal(`${item} went to ${lot.bidder ?? "nobody"}`, "CLOSED");
        if (!Number.isSafeInteger(offer)) throw new Refusal(`${amount} is not an integer`, "ERR");
        if (offer <= lot.best) throw new Refusal(`the highest bid is ${lot.best}`, "OUTBID");
        state.set(item, { ...lot, best: offer, bidder } satisfies Lot);
        return "accepted";
      },
    },
    close: {
      summary: "Ends the auction of an item.",
      arguments: 1,
      run(state, [item = ""]) {
        state.set(item, { ...find(state, item), open: false } satisfies Lot);
        return "closed";
      },
    },
    lot: {
      summary: "Returns the state of an item: open or closed, the highest bid, and its bidder.",
      arguments: 1,
      // Reads need no entry in the log.
      readonly: true,
      run: (state, [item = ""]) => find(state, item),
    },
  },
});

function find(state: ModuleState, item: string): Lot {
  const lot = state.get<Lot>(item);
  if (lot === undefined) throw new Refusal(`${item} is not for sale`, "NOSUCHLOT");
  return lot;
}
