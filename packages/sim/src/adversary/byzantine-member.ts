// The place of a Byzantine member in the network: a replica, and an adversary between it and its links.
import { encodeCommand } from "@quorate/core";
import type { Machine } from "@quorate/machine";
import { wordsOf } from "../machine/words.ts";
import type { Rng } from "../rng.ts";
import type { Events } from "../world/events.ts";
import type { Endpoint, Network } from "../world/network.ts";
import type { Replica, Wire } from "../world/replica.ts";
import { Adversary, type AdversaryOptions } from "./adversary.ts";
import { BadCommands } from "./bad-commands.ts";

export interface ByzantineMemberOptions extends Omit<AdversaryOptions, "send"> {
  readonly events: Events;
  readonly rng: Rng;
  readonly network: () => Network;
  /** Makes the replica; it sends its frames through this wire. */
  readonly createReplica: (wire: Wire, failed: () => void) => Replica;
}

const RESTART_MS = 50;
const SUBMIT_MS = 40;
const COMMAND_BYTES_MAX = 40;

export class ByzantineMember implements Endpoint {
  readonly replica: Replica;
  readonly #adversary: Adversary;

  constructor({ createReplica, events, network, rng, ...options }: ByzantineMemberOptions) {
    const { self } = options;
    this.#adversary = new Adversary({ ...options, send: (to, frame) => network().send(self, to, "blocks", frame) });
    const wire: Wire = {
      connect: () => network().connect(self),
      disconnect: (how) => network().disconnect(self, how),
      send: (to, channel, frame) => {
        for (const sent of this.#adversary.outgoing(to, frame))
          events.after(sent.delay, () => network().send(self, to, channel, sent.frame));
      },
    };
    this.replica = createReplica(wire, () => {
      // It confused its own runtime: it begins anew.
      this.replica.disk.replace();
      events.after(RESTART_MS, () => this.replica.start());
    });
    let badCommands: BadCommands | undefined;
    // Its blocks need content. Bytes that are no command have no effect on the state.
    const submit = (): void => {
      const bytes = options.coalition.does("bad-commands")
        ? (badCommands ??= new BadCommands(this.replica.machine.commands, rng)).next()
        : Uint8Array.from({ length: 1 + rng.integer(COMMAND_BYTES_MAX) }, () => 0xff);
      this.replica.submit(bytes, () => undefined);
      if (this.isUp) this.#adversary.attack(this.replica.disk.records);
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

  receive(from: number, frame: Uint8Array): void {
    if (this.#adversary.incoming(from, frame)) this.replica.receive(from, frame);
  }
}

/** Adds a command to each commit that no member has proposed. The digests of the machine match its false state. */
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
