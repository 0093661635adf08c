// Tests the replay: it must refuse an engine with a mutation of scripts/mutations, without the help of any other check.
import { type Edit, MUTATIONS } from "../../scripts/mutations/mutations.ts";
import { loadSources, type Sources } from "./bundle.ts";
import { replay, runsOf } from "./replay.ts";

/** The mutations, by the runs that must show them. A search ends at the first refusal, so spare seeds cost nothing. */
const NOTICED_IN: Readonly<Record<string, readonly string[]>> = {
  "graphs:1..1000": [
    "commit-with-fewer-votes",
    "skip-with-fewer-blames",
    "recovered-block-skips-slots",
    "vote-with-stake-of-author",
    "link-counts-outside-the-history",
    "undecided-anchor-passed",
    "empty-slot-always-passed",
    "blocks-in-order-of-search",
    "restore-with-one-anchor",
    "order-changed-within-round",
    "decisions-kept-for-new-owners",
    "rider-passed-with-its-block",
    "rider-denied-after-start",
    "rider-left-out-after-start",
    "rider-is-anchor",
    "read-ignores-votes-within-a-round",
    "read-with-fewer-answers",
    "read-waits-for-one-block",
    "search-stops-at-first-block",
    "rider-not-awaited-by-read",
  ],
  "window-graphs:1..1000": [
    "window-vote-one-round-later",
    "window-vote-for-left-out-block",
    "window-with-blames",
    "window-anchor-one-round-nearer",
    "window-link-outside-the-history",
    "window-late-member-keeps-slots",
    "window-read-with-older-block",
    "window-read-before-earlier-slots",
  ],
  "window-lost-with-disk": ["window-return-one-round-early"],
  "lost-disk-of-three": [
    "one-round-too-early",
    "two-rounds-too-early",
    "recovery-with-fewer-answers",
    "vote-for-missing-block",
  ],
  "lost-disk-byzantine": ["lost-signatures-ignored", "signature-before-its-sync", "vote-for-missing-block"],
  "rider-forgotten": ["rider-restart-not-flagged"],
  "writers:1..40": ["rider-is-no-parent", "barrier-answered-during-recovery", "recovery-answered-during-recovery"],
  "forgeries:1..40": [
    "second-proposal-signed",
    "proposal-in-another-name",
    "chain-passes-over-a-block",
    "barrier-answered-with-certified-block",
    "own-proposal-not-awaited",
  ],
  "borrowed-certificates": ["certificate-not-verified"],
  "short-certificate": ["certificate-with-fewer-signatures"],
  "retracted-vote": ["votes-not-repeated"],
};

/** The assertion of a rule would stop the engine before the replay sees the broken rule. */
const NO_ASSERTIONS: Edit = {
  name: "no-assertions-of-rules",
  file: "packages/core/src/invariant.ts",
  from: "if (!fact)",
  to: 'if (!fact && !String(message).startsWith("rule"))',
};

export const REPLAYED_MUTATIONS = Object.entries(NOTICED_IN).flatMap(([runs, names]) =>
  names.map((name) => {
    const mutation = MUTATIONS.find((each) => each.name === name);
    if (mutation === undefined) throw new Error(`scripts/mutations/mutations.ts has no mutation ${name}`);
    return { ...mutation, runs };
  }),
);

/** Returns how the replay has noticed the mutation. Throws if it has not. */
export async function checkMutation(
  mutation: Edit & { runs: string },
  intact: Sources,
  driver: string,
): Promise<string> {
  const mutated = await loadSources([mutation, NO_ASSERTIONS]);
  for (const run of runsOf(mutation.runs)) {
    const outcome = replay(mutated, driver, run);
    if (outcome.kind !== "refused") continue;
    const where = `${run.source}:${run.seed}`;
    if (replay(intact, driver, run).kind !== "allowed") throw new Error(`${where} also fails without the mutation`);
    return `${where}: ${outcome.reason}`;
  }
  throw new Error(`the replay of ${mutation.runs} does not notice it`);
}
