// The records and deadlines of one module. No key and no range reaches the records of another module.

import { invariant, type Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { sized } from "../bytes/packing.ts";
import { errors } from "../commands/errors.ts";
import type { CommandTable } from "../commands/table.ts";
import type { Deadline } from "../state/deadlines.ts";
import { endOf } from "../state/layout.ts";
import { NO_USER } from "../state/owners.ts";
import type { Projection } from "../state/projections.ts";
import type { State } from "../state/state.ts";
import type { Entry, Range } from "../store/store.ts";
import type { Module, Records } from "./module.ts";

/** The list of deadlines has 48 bits for a time. */
const DEADLINE_MAX = 2 ** 48 - 2;

export class ModuleRecords implements Records {
  readonly #state: State;
  readonly #name: string;
  readonly #kinds: CommandTable["deadlines"];
  readonly #prefix: ByteString;

  constructor(state: State, name: string, kinds: CommandTable["deadlines"]) {
    this.#state = state;
    this.#name = name;
    this.#kinds = kinds;
    this.#prefix = `u${sized(name)}`;
  }

  get(key: ByteString): ByteString | undefined {
    return this.#state.batch.get(this.#prefix + key);
  }

  range({ from, to, ...rest }: Range): Entry[] {
    const prefix = this.#prefix;
    return this.#state.batch
      .range({ ...rest, from: prefix + from, to: to === undefined ? endOf(prefix) : prefix + to })
      .map(([key, value]) => [key.slice(prefix.length), value]);
  }

  put(key: ByteString, value: ByteString): void {
    this.#state.batch.put(this.#prefix + key, value);
  }

  delete(key: ByteString): void {
    this.#state.batch.delete(this.#prefix + key);
  }

  setDeadline(kind: string, id: ByteString, at: Millis, owner: number = NO_USER): void {
    this.#state.deadlines.add(this.#deadline(kind, id, at, owner));
  }

  clearDeadline(kind: string, id: ByteString, at: Millis, owner: number = NO_USER): void {
    this.#state.deadlines.remove(this.#deadline(kind, id, at, owner));
  }

  /** All tenants share the records of a module, so its deadlines belong to no tenant. */
  #deadline(kind: string, id: ByteString, at: Millis, owner: number): Deadline {
    if (this.#kinds.get(kind)?.module !== this.#name)
      throw new TypeError(`the module ${this.#name} has no deadlines of the kind ${kind}`);
    if (!(Number.isInteger(at) && at >= 0 && at <= DEADLINE_MAX)) throw errors.deadlineRange(DEADLINE_MAX);
    return { tenant: 0, owner, kind, at, id };
  }
}

export function moduleOfProjection({ modules }: CommandTable, { module: name }: Projection): Module {
  const module = modules.find((each) => each.name === name);
  invariant(module !== undefined, () => `the state has a projection of the module ${name}; start the replica with it`);
  return module;
}
