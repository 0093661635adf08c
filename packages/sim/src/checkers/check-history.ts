// Checks a history: could a single copy of the data, serving one operation at a time, have given these answers?
import type { Operation } from "../history/operation.ts";
import { checkLinearizable, type LinearizableEvidence } from "./linearizable.ts";
import { checkSerializable, type SerializableEvidence } from "./serializable.ts";
import type { Verdict } from "./types.ts";

/**
 * The data model against which a history is checked. `auto` uses transactions if the history has any, and otherwise infers the
 * model of each key from its operations.
 */
export type HistoryModel = "auto" | "register" | "append" | "txn";

export type HistoryResult =
  | { readonly property: "linearizable"; readonly verdict: Verdict<LinearizableEvidence> }
  | { readonly property: "strictly-serializable"; readonly verdict: Verdict<SerializableEvidence> };

export function judgeHistory(
  operations: readonly Operation[],
  { model = "auto", budget }: { readonly model?: HistoryModel; readonly budget?: number } = {},
): HistoryResult {
  const options = budget === undefined ? {} : { budget };
  if (model === "txn" || (model === "auto" && operations.some(({ f }) => f === "txn"))) {
    return { property: "strictly-serializable", verdict: checkSerializable(operations, options) };
  }
  const object = model === "append" ? "list" : model;
  return { property: "linearizable", verdict: checkLinearizable(operations, { ...options, model: object }) };
}
