// The headers of keys as a query sees them. A query reads them from the commits' cache, and cannot change them.
import { InvariantError } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import type { ByteString } from "../base/byte-string.ts";
import { isBytes } from "../base/storable.ts";
import { chargeHeader, type KeyEntry, type KeyHeaders } from "../keys/headers.ts";
import { UndoLog } from "../store/undo-log.ts";
import type { StateView } from "./state-view.ts";

function refuse(): never {
  throw new InvariantError("a command with the flag readonly has changed a key");
}

export class QueryHeaders implements KeyHeaders {
  readonly undo: KeyHeaders["undo"] = new UndoLog(() => true);
  readonly renewals = 0;
  readonly #view: StateView;
  readonly #budget: Budget;
  readonly #meta: Meta;
  readonly #keyBytesMax: number;

  constructor(view: StateView, budget: Budget, meta: Meta, keyBytesMax: number) {
    this.#view = view;
    this.#budget = budget;
    this.#meta = meta;
    this.#keyBytesMax = keyBytesMax;
  }

  get(key: ByteString): KeyEntry | undefined {
    this.#budget.step();
    if (key.length > this.#keyBytesMax || !isBytes(key)) return undefined;
    return chargeHeader(this.#budget, key, this.#view.header(this.#meta.database, this.#meta.keyspace, key));
  }

  *record(): Generator<undefined, void> {
    yield this.#view.recordHeaders();
  }

  readonly set: KeyHeaders["set"] = refuse;
  readonly forget: KeyHeaders["forget"] = refuse;
  readonly use: KeyHeaders["use"] = refuse;
  readonly rollbackRenewed: KeyHeaders["rollbackRenewed"] = refuse;

  // There is no change to undo, and `get` takes the selected database from `meta`.
  mark(): void {}
  rollback(): void {}
  select(): void {}

  changesSince(): readonly [] {
    return [];
  }
}
