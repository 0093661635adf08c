// Checks the tables of docs/quorums.md against the thresholds of the engine, and against all sets of members.
import { readFileSync } from "node:fs";
import { createCommittee } from "@quorate/core";
import { expect, it } from "vitest";

const PAGE = readFileSync(new URL("../docs/quorums.md", import.meta.url), "utf8");
const ROWS = [...PAGE.matchAll(/^\| (.*\d.*) \|$/gm)].map(([, row]) => row!.split(" | "));
const sizeOf = (set: number): number => set.toString(2).replaceAll("0", "").length;

/**
 * Returns the conditions that quorums of `quorum` members violate, in a cluster whose members have equal stakes. "overlap"
 * requires that any two quorums share an honest member. "availability" requires that a quorum remains without the crashed and the
 * Byzantine members.
 */
function breaks(members: number, crash: number, byzantine: number, quorum: number): readonly string[] {
  const quorums = Array.from({ length: 2 ** members }, (_, set) => set).filter((set) => sizeOf(set) === quorum);
  const overlaps = quorums.every((left) => quorums.every((right) => sizeOf(left & right) > byzantine));
  return [...(overlaps ? [] : ["overlap"]), ...(quorum > members - crash - byzantine ? ["availability"] : [])];
}

it("the page gives the thresholds of the engine, and they meet both conditions", () => {
  const rows = ROWS.filter((row) => row.length === 5).map((row) => row.map(Number));
  expect(rows).toHaveLength(8);
  for (const [length = 0, crash = 0, byzantine = 0, quorum = 0, readQuorum] of rows) {
    const members = Array.from({ length }, (_, at) => ({ name: `r${at}`, stake: 1, publicKey: new Uint8Array(0) }));
    expect(createCommittee({ members, fault: { crash, byzantine } }).thresholds).toMatchObject({ quorum, readQuorum });
    expect(breaks(length, crash, byzantine, quorum)).toEqual([]);
  }
});

it("each wrong formula breaks the condition that the page names", () => {
  const rows = ROWS.filter((row) => row.length === 7);
  expect(rows).toHaveLength(7);
  for (const [formula, members, crash, byzantine, quorum, condition] of rows)
    expect(breaks(Number(members), Number(crash), Number(byzantine), Number(quorum)), formula).toEqual([condition]);
});
