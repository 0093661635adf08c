// Subclasses that record what a replica does. `bundle.ts` makes the engine's runtime use them instead of the originals.
import type { EpochMember, MemberNumber } from "@quorate/core";
import type { Ports } from "@quorate/engine";
import { Reads as PlainReads } from "../../packages/engine/src/apply/reads.ts";
import { Signer as PlainSigner } from "../../packages/engine/src/byzantine/signer.ts";
import { EpochCore as PlainCore } from "../../packages/engine/src/core.ts";
import { Block } from "../../packages/engine/src/dag/block.ts";
import { FRONTIER, RECOVERY } from "../../packages/engine/src/frame-kinds.ts";
import { decodeMessage } from "../../packages/engine/src/messages.ts";
import { Recovery as PlainRecovery } from "../../packages/engine/src/sync/recovery.ts";
import { isForgedPoint } from "../../packages/sim/src/scenario/named/false-states.ts";
import { before, recordAuthor, recordCommitter, recordReads, recordSigner } from "./record.ts";
import { hashOf, Process, releasedHashes, Trace } from "./trace.ts";

let traces = new Map<number, Trace>();
let byzantine: readonly MemberNumber[] = [];

/** Begins to record a simulation with these Byzantine members. Returns its traces by epoch, which fill while it runs. */
export function startRecording(members: readonly MemberNumber[]): ReadonlyMap<number, Trace> {
  byzantine = members;
  traces = new Map();
  return traces;
}

// A block can enter a DAG without its bytes, at a start or after a snapshot. The trace still names it by its content.
const { release, renewed } = Block.prototype;
Block.prototype.release = function () {
  releasedHashes.set(this, hashOf(this));
  release.call(this);
};
Block.prototype.renewed = function (members) {
  const block = renewed.call(this, members);
  releasedHashes.set(block, hashOf(this));
  return block;
};

const processOf = (core: PlainCore): Process => (core as EpochCore).process;

export class EpochCore extends PlainCore {
  readonly process: Process;

  constructor(...[options, submissions, tracer, ports]: ConstructorParameters<typeof PlainCore>) {
    super(options, submissions, tracer, ports);
    const { committee, committer, own, rules, self } = this;
    const bad = committee.members.flatMap((member, at) =>
      byzantine.includes((member as EpochMember).number) ? at : [],
    );
    const trace = traces.get(committee.epoch) ?? new Trace(committee, rules, committer.point, bad);
    traces.set(committee.epoch, trace);
    this.process = new Process(trace, self);
    recordCommitter(committer, this.process);
    // A member that lies in crash mode breaks the assumption of the proof. The next epoch discards such a state, and is replayed.
    before(committer, "restore", (point) => {
      if (committee.fault.byzantine > 0 || !isForgedPoint(point)) return;
      this.process.emit("deceived");
      trace.deceived.add(self);
    });
    if (committee.fault.byzantine === 0) recordAuthor(own, this.process);
    else before(own, "made", (block) => this.process.emit("propose", trace.idOf(block)));
    // The runtime passes all its ports.
    before((ports as Ports).links, "send", (to, _channel, frame) => {
      if (frame[0] !== FRONTIER && frame[0] !== RECOVERY) return;
      const { round } = decodeMessage(frame, committee.members.length) as { readonly round: number };
      const position = this.process.emit("answer", round);
      if (frame[0] === RECOVERY) trace.answers.set(`${self} ${to} ${round}`, position);
    });
  }
}

export class Reads extends PlainReads {
  constructor(...[core, ...rest]: ConstructorParameters<typeof PlainReads>) {
    super(core, ...rest);
    recordReads(this, core.own, processOf(core));
  }
}

export class Recovery extends PlainRecovery {
  readonly #core: PlainCore;

  constructor(...[core, blockLog, send, known]: ConstructorParameters<typeof PlainRecovery>) {
    super(core, blockLog, send, (lastUsedRound) => {
      processOf(core).emit("rejoin", lastUsedRound - core.committee.window);
      known(lastUsedRound);
    });
    this.#core = core;
  }

  /** Each start calls this once, after it has read the block log and before it accepts a block. */
  override resume(): void {
    super.resume();
    processOf(this.#core).emit("start", this.#core.own.round, this.isActive);
  }

  override replied(...[from, reply]: Parameters<PlainRecovery["replied"]>): void {
    super.replied(from, reply);
    if (this.#core.own.chain.kind !== "unknown") return;
    // The model checks an answer at the moment at which it was sent. A forged answer has no such moment.
    const process = processOf(this.#core);
    const position = process.trace.answers.get(`${from} ${process.member} ${reply.round}`);
    if (position === undefined || process.trace.bad.includes(from)) process.emit("hear", from, reply.round);
    else process.emitAfter(position, "hear", from, reply.round);
  }
}

export class Signer extends PlainSigner {
  constructor(...[core, clock, ports, send]: ConstructorParameters<typeof PlainSigner>) {
    super(core, clock, ports, send);
    recordSigner(this, ports.signatures, ports.blockLog, processOf(core));
  }
}
