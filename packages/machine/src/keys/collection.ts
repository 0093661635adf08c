// An open list, hash, set, sorted set or stream.

import type { Millis } from "@quorate/core";
import type { KeyType } from "../base/key-types.ts";
import type { CountedIndex } from "./counted-index.ts";
import type { FieldExpiries } from "./field-expiries.ts";

/**
 * A list, hash, set, sorted set or stream that a command has loaded in order to read or change it. Its elements are in one or two
 * B+ trees. `saveCollection` stores the changes.
 */
export interface Collection {
  readonly type: KeyType;
  readonly generation: number;
  readonly expireAt: Millis;
  /**
   * The collection's main B+ tree. A set or hash keeps its elements in it, ordered by their hash. A list orders them by position,
   * and a sorted set by score and then by member. A stream keeps its state and consumer groups in it.
   */
  readonly index: CountedIndex;
  /**
   * The collection's second B+ tree, which only sorted sets and streams have. In a sorted set, it maps each member to its score.
   * In a stream, it holds the entries by ID.
   */
  readonly scores: CountedIndex | undefined;
  /**
   * The expiry times of the fields of a hash, if any field has one; see `withExpiries`. The hash's main tree, `index`, can still
   * contain fields that have expired; commands must not show them.
   */
  readonly expiries: FieldExpiries | undefined;
}
