import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { DEFAULT_CONFIG } from "../../src/base/config.ts";
import { BALLOT_BYTES_MAX } from "../../src/features/votes/ballots.ts";
import { NUMBERS_MAX } from "../../src/features/votes/median.ts";
import { COMMANDS_BYTES_MAX, SUBJECT_BYTES_MAX } from "../../src/features/votes/open.ts";
import { VOTERS_MAX, WEIGHT_MAX } from "../../src/features/votes/panels.ts";

it("docs/reference/limits.md states the real limits", () => {
  const page = readFileSync(new URL("../../../../docs/reference/limits.md", import.meta.url), "utf8");
  const stated = [...page.matchAll(/\| ([\d,]+) \|$/gm)].map(([, number]) => Number(number!.replaceAll(",", "")));
  const { stepsPerVote, panelsPerUserMax, openVotesPerUserMax, votesPerUserMax } = DEFAULT_CONFIG;
  const sizes = [
    VOTERS_MAX,
    WEIGHT_MAX,
    SUBJECT_BYTES_MAX,
    COMMANDS_BYTES_MAX,
    stepsPerVote,
    BALLOT_BYTES_MAX,
    NUMBERS_MAX,
  ];
  expect(stated).toEqual([...sizes, panelsPerUserMax, openVotesPerUserMax, votesPerUserMax]);
});
