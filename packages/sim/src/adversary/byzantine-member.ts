// The network endpoint of a Byzantine member: a replica, and an adversary between that replica and its links.
import { createCommittee, type Epoch, encodeCommand, type MemberNumber } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { CHUNKS, cryptoOf, isSupervisorFrame, PAGE, recordsOf } from "@quorate/engine/internals";
import type { Machine } from "@quorate/machine";
import { wordsOf } from "../machine/words.ts";
import type { Rng } from "../rng.ts";
import type { Events } from "../world/events.ts";
import type { Endpoint, Network } from "../world/network.ts";
import type { Replica, Wire } from "../world/replica.ts";
import { toyKeys } from "../world/toy-crypto.ts";
import { Adversary, type Coalition } from "./adversary.ts";
import { BadCommands } from "./bad-commands.ts";
import { type Attacker, refusedForward, StateMemory, tamperWith } from "./epoch-attacks.ts";
import { Stall } from "./scripted-source.ts";

export interface ByzantineMemberOptions {
  readonly coalition: Coalition;
  readonly first: Epoch;
  readonly self: MemberNumber;
  readonly events: Events;
  readonly rng: Rng;
  readonly network: () => Network;
  /** Creates the member's replica, which sends its frames through `wire`, and calls `failed` if its runtime fails. */
  readonly createReplica: (wire: Wire, failed: () => void) => Replica;
}

const RESTART_MS = 50;
const SUBMIT_MS = 40;
/**
 * The delays by which a Byzantine source of a state transfer can hold back each answer. Each is just below a timeout of the
 * receiver: the timeouts after which it asks another source for a chunk or for a page of the manifest, and the timeout after
 * which it gives up on this source.
 */
const STALLS_MS = [200, 900, 4_500];
const COMMAND_BYTES_MAX = 40;

export class ByzantineMember implements Endpoint {
  readonly replica: Replica;
  readonly #options: ByzantineMemberOptions;
  readonly #memory: StateMemory;
  readonly #stall: Stall;
  /**
   * The newest epoch that the replica knows, with the `Adversary` that tampers with its frames in that epoch. `adversary` is
   * undefined if this replica is not a member in that epoch.
   */
  #seat: { readonly epoch: Epoch; readonly adversary: Adversary | undefined } | undefined;

  constructor(options: ByzantineMemberOptions) {
    const { createReplica, events, network, rng, self } = options;
    this.#options = options;
    const stall = (this.#stall = new Stall(events, rng.fork("stall").pick(STALLS_MS)));
    const wire: Wire = {
      connect: () => network().connect(self),
      disconnect: (how) => network().disconnect(self, how),
      send: (to, channel, frame) => {
        if (isSupervisorFrame(frame)) {
          const sent = this.#memory.takes(frame) ? undefined : tamperWith(frame, this.#attacker);
          if (sent === undefined) return;
          const send = (): void => events.after(0, () => network().send(self, to, channel, sent));
          if ((frame[0] === PAGE || frame[0] === CHUNKS) && options.coalition.does("delay")) stall.pass(sent, send);
          else send();
          return;
        }
        for (const sent of this.#adversary!.outgoing(this.#indexOf(to), frame))
          events.after(sent.delay, () => network().send(self, to, channel, sent.frame));
      },
    };
    this.replica = createReplica(wire, () => {
      // The adversary has broken the member's own runtime, so the replica restarts with an empty disk.
      this.replica.disk.replace();
      events.after(RESTART_MS, () => this.replica.start());
    });
    this.#memory = new StateMemory(this.replica, () => this.#attacker);
    let badCommands: BadCommands | undefined;
    // Submit commands, because the member's blocks need content. Bytes that are not a command have no effect on the state.
    const submit = (): void => {
      const bytes = options.coalition.does("bad-commands")
        ? (badCommands ??= new BadCommands(this.replica.machine.commands, rng)).next()
        : Uint8Array.from({ length: 1 + rng.integer(COMMAND_BYTES_MAX) }, () => 0xff);
      this.replica.submit(bytes, () => undefined);
      if (this.isUp) this.#adversary?.attack(recordsOf(this.#epoch, this.replica.disk.records));
      if (options.coalition.behaviours.has("false-snapshot") && rng.chance(0.1))
        this.#memory.collect(rng.pick(this.#epoch.members).number);
      events.after(SUBMIT_MS * rng.next(), submit);
    };
    submit();
  }

  get isUp(): boolean {
    return this.replica.isUp;
  }

  linkUp(peer: number): void {
    this.replica.linkUp(peer);
  }

  linkDown(peer: number): void {
    this.replica.linkDown(peer);
  }

  receive(from: number, frame: Uint8Array, channel: Channel): void {
    const { network, self } = this.#options;
    const answer = isSupervisorFrame(frame) ? (this.#memory.answer(from, frame) ?? refusedForward(frame)) : undefined;
    if (answer !== undefined) {
      this.#stall.pass(answer, () => network().send(self, from, "bulk", answer));
      return;
    }
    const isOwn = isSupervisorFrame(frame) || this.#indexOf(from) < 0;
    if (isOwn || this.#adversary?.incoming(this.#indexOf(from), frame) !== false)
      this.replica.receive(from, frame, channel);
  }

  get #attacker(): Attacker {
    return { coalition: this.#options.coalition, epoch: this.#epoch, keys: toyKeys(this.replica.publicKeys) };
  }

  get #epoch(): Epoch {
    return this.replica.runtime?.epoch ?? this.#options.first;
  }

  #indexOf(member: MemberNumber): number {
    return this.#epoch.members.findIndex(({ number }) => number === member);
  }

  get #adversary(): Adversary | undefined {
    const epoch = this.#epoch;
    if (this.#seat?.epoch.epoch === epoch.epoch) return this.#seat.adversary;
    const { coalition, network, self } = this.#options;
    const index = this.#indexOf(self);
    const adversary =
      index < 0
        ? undefined
        : new Adversary({
            coalition,
            committee: createCommittee(epoch),
            crypto: cryptoOf(epoch, epoch.members[index]!, toyKeys(this.replica.publicKeys)),
            self: index,
            send: (to, frame) => network().send(self, epoch.members[to]!.number, "blocks", frame),
          });
    this.#seat = { epoch, adversary };
    return adversary;
  }
}

/**
 * Changes a state machine so that it applies an extra command, which no member has proposed, in each commit. The result is a
 * false state with digests that are consistent with it.
 */
export function falsify(machine: Machine): Machine {
  const { applyInSteps } = machine;
  const session = undefined;
  machine.applyInSteps = (context, groups) => {
    const words = wordsOf(["SET", "false", context.index]);
    const command = { words, notAfter: Number.MAX_SAFE_INTEGER, session, user: "", clientSignature: undefined };
    const extra = { author: 0, timestamp: 0, payload: [encodeCommand(command)] };
    return applyInSteps.call(machine, context, [...groups, extra]);
  };
  return machine;
}
