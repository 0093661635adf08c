// The records and deadlines of one module. No key and no range reaches the records of another module.
import { invariant, type Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { sized, Unpacker } from "../bytes/packing.ts";
import { errors } from "../commands/errors.ts";
import { endOf } from "../state/layout.ts";
import type { Projection } from "../state/projections.ts";
import type { State } from "../state/state.ts";
import type { Entry, Range } from "../store/store.ts";
import type { Module, Records } from "./module.ts";

/** The list of deadlines has 48 bits for a time. */
const DEADLINE_MAX = 2 ** 48 - 2;

export class ModuleRecords implements Records {
  readonly #state: State;
  readonly #name: ByteString;
  readonly #prefix: ByteString;

  constructor(state: State, name: string) {
    this.#state = state;
    this.#name = sized(name);
    this.#prefix = `u${this.#name}`;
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

  setDeadline(id: ByteString, at: Millis): void {
    this.#state.deadlines.add({ at: checked(at), kind: "u", ident: this.#name + id });
  }

  clearDeadline(id: ByteString, at: Millis): void {
    this.#state.deadlines.remove({ at: checked(at), kind: "u", ident: this.#name + id });
  }
}

function checked(at: Millis): Millis {
  if (Number.isInteger(at) && at >= 0 && at <= DEADLINE_MAX) return at;
  throw errors.deadlineRange(DEADLINE_MAX);
}

/** The module and the id of an entry in the list of deadlines. */
export function ownerOfDeadline(modules: readonly Module[], ident: ByteString): readonly [Module, ByteString] {
  const from = new Unpacker(ident);
  const name = from.sized();
  const module = modules.find((each) => each.name === name);
  invariant(module !== undefined, () => `the state has a deadline of the module ${name}; start the replica with it`);
  return [module, from.rest()];
}

export function ownerOfProjection(modules: readonly Module[], { module: name }: Projection): Module {
  const module = modules.find((each) => each.name === name);
  invariant(module !== undefined, () => `the state has a projection of the module ${name}; start the replica with it`);
  return module;
}
