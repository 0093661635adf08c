// Commits as text, to compare the engine with the oracle.
import type { EngineCommit } from "../src/order/commit.ts";
import type { OracleCommit } from "./oracle.ts";

const name = ({ author, round }: { readonly author: number; readonly round: number }) => `${author}:${round}`;

export const printEngine = ({ point, blocks }: EngineCommit) =>
  [name(point), blocks.map(name), point.covering.map(name), point.time, point.credits].join(" | ");

export const printOracle = ({ anchor, blocks, covering, time, credits }: OracleCommit) =>
  [name(anchor), blocks.map(name), covering.map(name), time, credits].join(" | ");

export function checkPrefix(short: readonly string[], long: readonly string[], where: string): void {
  const at = short.findIndex((commit, index) => commit !== long[index]);
  if (at >= 0) throw new Error(`${where}: commit ${at + 1} is ${short[at]} instead of ${long[at]}`);
}
