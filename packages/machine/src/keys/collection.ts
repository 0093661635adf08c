// An open list, hash, set, sorted set or stream.

import type { Millis } from "@quorate/core";
import type { KeyType } from "../base/key-types.ts";
import type { CountedIndex } from "./counted-index.ts";
import type { FieldExpiries } from "./field-expiries.ts";

/** The trees of a collection. `saveCollection` stores changes. */
export interface Collection {
  readonly type: KeyType;
  readonly generation: number;
  readonly expireAt: Millis;
  /**
   * Set and hash: by hash and member. List: by position. Sorted set: by score and member. Stream: state and consumer
   * groups.
   */
  readonly index: CountedIndex;
  /** Sorted set: scores by member. Stream: entries by ID. */
  readonly scores: CountedIndex | undefined;
  /** Hash: see `withExpiries`. `index` can contain fields that have expired; commands must not show them. */
  readonly expiries: FieldExpiries | undefined;
}
