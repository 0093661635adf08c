// A light client knows only the first committee. It verifies receipts with the verifier of `@quorate/client/receipts`.
import { sha256 } from "@noble/hashes/sha2.js";
import {
  type CryptoTask,
  encodeReceipt,
  encodeUtf8,
  equalBytes,
  headInput,
  headStatement,
  leafInput,
  ProofError,
  type Receipt,
  ReceiptVerifier,
} from "@quorate/core";
import { bytesOf, packReply, type Reply } from "@quorate/machine";
import type { TimedFault } from "../../fault/fault.ts";
import { wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import type { Replica } from "../../world/replica.ts";
import { CLUSTER, toyKeys } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const EVERY_MS = 40;

const perform = (task: CryptoTask): Uint8Array | boolean =>
  task.kind === "hash" ? sha256(task.bytes) : toyKeys([]).verify(task.key, task.bytes, task.signature);

class LightClient {
  readonly #run: ScenarioRun;
  readonly #verifier: ReceiptVerifier;

  constructor(run: ScenarioRun) {
    this.#run = run;
    this.#verifier = new ReceiptVerifier(CLUSTER, run.world.first);
  }

  /** Sends commands and verifies their receipts until the run's clients finish. */
  start(): void {
    const run = this.#run;
    if (!run.open) return;
    const replica = run.rng.pick(run.replicas.filter(({ runtime }) => runtime?.role === "member"));
    run.submit(replica.self, ["RECEIPT.RUN", run.clients.unique(), "INCR", "receipts"], (reply) => {
      const [number, result] = reply.kind === "array" ? reply.items : [];
      if (number?.kind === "integer") this.#prove(replica, Number(number.value), result!);
    });
    run.after(EVERY_MS, () => this.start());
  }

  #prove(replica: Replica, number: number, result: Reply): void {
    const read = replica.machine.query(wordsOf(["RECEIPT.ENTRY", number]), 0);
    if (!("reply" in read) || read.reply.kind !== "bulk") return;
    const { value } = read.reply;
    replica.prove(number, this.#verifier.epoch.epoch, (proof) => {
      if (proof === undefined) return;
      const receipt = { ...proof, entry: bytesOf(value) };
      this.#count(value.endsWith(packReply(result)) && this.#accepts(receipt) ? "verified" : "refused");
      this.#run.note("epoch", this.#verifier.epoch.epoch);
      if (this.#accepts(this.#forged(receipt, replica))) this.#count("forged");
    });
  }

  /**
   * Returns a receipt that the given member could forge on its own. It has a false reply, and only that member has signed the
   * resulting head of the receipts' hash chain.
   */
  #forged(receipt: Receipt, { publicKeys, self }: Replica): Receipt {
    const entry = Uint8Array.of(1, ...encodeUtf8("forged"));
    const head = sha256(headInput(receipt.previous, sha256(leafInput(entry))));
    const statement = headStatement(CLUSTER, receipt.epoch, 1, head);
    const seat = this.#verifier.epoch.members.find(({ number }) => number === self);
    const key = publicKeys.find((own) => seat !== undefined && equalBytes(own, seat.publicKey)) ?? publicKeys[0]!;
    return { ...receipt, entry, leaves: [], signatures: new Map([[self, toyKeys([key]).sign(key, statement)]]) };
  }

  #accepts(receipt: Receipt): boolean {
    const steps = this.#verifier.verify(encodeReceipt(receipt));
    try {
      for (let step = steps.next(); step.done !== true;) step = steps.next(perform(step.value));
      return true;
    } catch (error) {
      if (error instanceof ProofError) return false;
      throw error;
    }
  }

  #count(name: string): void {
    this.#run.note(name, (this.#run.notes.get(name) ?? 0) + 1);
  }
}

const CHANGES = [
  "replace",
  "replace",
  "add",
  "model",
  "rotate",
  "stake",
  "replace",
  "model",
  "remove",
  "replace",
] as const;

const lightClient = defineScenario({
  name: "light-client",
  about: "a client that knows only the genesis verifies receipts across ten changes of members, keys and fault models",
  stakes: equalStakes(4),
  spares: 5,
  delays: { kind: "constant", ms: 4 },
  workload: { ...DEFAULT_WORKLOAD, clients: 1 },
  faults: [
    ...CHANGES.map((change, member): TimedFault => ({ at: 100, fault: { verb: "change", change, member } })),
    { at: 700, fault: { verb: "reboot", member: 4 } },
  ],
  chaosMs: [3_000, 3_000],
  script: (run) => new LightClient(run).start(),
  check: (run) => [
    ...expectThat(!run.notes.has("forged"), "safety", "the light client has accepted a forged receipt"),
    ...expectThat(!run.notes.has("refused"), "safety", "the light client has refused the receipt of an honest member"),
    ...expectNote(run, "verified", { least: 50 }),
    ...expectNote(run, "epoch", { least: CHANGES.length }),
  ],
});

export const RECEIPTS: readonly Scenario[] = [lightClient];
