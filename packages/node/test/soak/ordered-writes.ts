// Checks that the writes of one client were applied once each, and in their order.
import type { Failure } from "./failure.ts";

/** The outcome of a write: its integer reply, or the type of its failure. */
export type Written = number | Failure["type"];

/** Checks writes that each add 1 to a number, and reply with the sum. `total` is the number after all of them. */
export function checkSums(key: string, writes: readonly Written[], total: number): void {
  let sum = 0;
  let unknown = 0;
  for (const [at, reply] of [...writes, total + 1].entries()) {
    if (reply === "info") unknown++;
    if (typeof reply !== "number") continue;
    if (reply <= sum || reply > sum + unknown + 1)
      throw new Error(`${key} was ${reply - 1} after ${at} writes, but must be from ${sum} to ${sum + unknown}`);
    [sum, unknown] = [reply, 0];
  }
}

/** Checks writes that each append their own index to a list. Each pop with an unknown outcome may have removed one element. */
export function checkElements(key: string, writes: readonly Written[], list: readonly number[], unknownPops = 0): void {
  for (const [at, element] of list.entries()) {
    if ((writes[element] ?? "fail") === "fail")
      throw new Error(`${key} has ${element}, which was refused or never sent`);
    if (element <= (list[at - 1] ?? -1)) throw new Error(`${key} has ${element} after ${list[at - 1]}`);
  }
  const applied = new Set(list);
  const lost = writes.flatMap((reply, at) => (typeof reply === "number" && !applied.has(at) ? at : []));
  if (lost.length > unknownPops) throw new Error(`${key} lacks the acknowledged ${lost.join(", ")}`);
}
