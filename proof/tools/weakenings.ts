// Tests the proof: a weaker rule in the model must break the lemma that needs the rule, and a harmless change must break none.
import { cpSync, rmSync } from "node:fs";
import { type Edit, mutate } from "../../scripts/mutations/mutations.ts";
import { BUILD, Build, ProofError, readSource } from "./coq.ts";

interface Weakening extends Edit {
  /** The file to check after the change. */
  readonly proofs: string;
  /** The lemma that must fail. Absent for a harmless change. */
  readonly breaks?: string;
}

export const WEAKENINGS: readonly Weakening[] = [
  {
    name: "restarted-denies-rider",
    file: "model/Decisions.v",
    from: "negb (hasRider own) && negb (restarted own)",
    to: "negb (hasRider own) && true",
    proofs: "lemmas/Slots.v",
    breaks: "direct_skip",
  },
  {
    name: "restarted-leaves-out-rider",
    file: "model/Decisions.v",
    from: "((a <? members) || negb (restarted b))",
    to: "true",
    proofs: "lemmas/Slots.v",
    breaks: "direct_skip",
  },
  {
    name: "recovered-leaves-out",
    file: "model/Graph.v",
    from: " && negb (recovered b).",
    to: ".",
    proofs: "lemmas/Slots.v",
    breaks: "direct_skip",
  },
  {
    name: "undecided-anchor-ignored",
    file: "replay/Ordering.v",
    from: "(_, Undecided) :: _ => None",
    to: "(_, Undecided) :: rest => anchorIn r rest later",
    proofs: "replay/Ordering.v",
    breaks: "anchor_in_sound",
  },
  {
    name: "rider-ignored-in-empty-slot",
    file: "replay/Ordering.v",
    from: "negb (hasRider b && contains unordered (round b, members + author b))",
    to: "true",
    proofs: "replay/Ordering.v",
    breaks: "passing_orders_nothing",
  },
  {
    name: "read-ignores-listed-blocks",
    file: "model/Reads.v",
    from: "test (get V (r, a)) isOrdered",
    to: "test (get V (r, a)) (fun _ => true)",
    proofs: "lemmas/Barriers.v",
    breaks: "barrier_waits",
  },
  {
    name: "recovery-one-round-early",
    file: "model/Members.v",
    from: "highest + 3 * window",
    to: "highest + 3 * window - 1",
    proofs: "lemmas/Crashes.v",
    breaks: "new_block_contradicts_nothing",
  },
  {
    name: "restart-not-flagged",
    file: "model/Members.v",
    from: "-> restarted b = true)",
    to: "-> True)",
    proofs: "lemmas/Crashes.v",
    breaks: "keeps_acting",
  },
  {
    name: "rider-first-after-start",
    file: "model/Members.v",
    from: "made = true -> round rider",
    to: "True -> round rider",
    proofs: "lemmas/Crashes.v",
    breaks: "new_block_contradicts_nothing",
  },
  {
    name: "rider-not-listed",
    file: "model/Members.v",
    from: "-> hasRider b = true ->",
    to: "-> True ->",
    proofs: "lemmas/Crashes.v",
    breaks: "keeps_acting",
  },
  {
    name: "answer-during-recovery",
    file: "model/Members.v",
    from: "phaseOf p = Active /\\",
    to: "True /\\",
    proofs: "lemmas/Crashes.v",
    breaks: "keeps_acting",
  },
  {
    name: "recovery-without-read-quorum",
    file: "model/Members.v",
    from: "readQuorum <= stakeOf p",
    to: "readQuorum <= 1 + stakeOf p",
    proofs: "lemmas/Recoveries.v",
    breaks: "lost_rounds_bounded",
  },
  {
    name: "lost-signatures-one-round-low",
    file: "model/Signers.v",
    from: "(fun _ => highest + window)",
    to: "(fun _ => highest)",
    proofs: "lemmas/Certificates.v",
    breaks: "byzantine_invariant",
  },
  {
    name: "deletion-above-the-horizon",
    file: "model/Disks.v",
    from: "round b <= horizon (saved d)",
    to: "round b <= 1 + horizon (saved d)",
    proofs: "lemmas/Durability.v",
    breaks: "stores_stays",
  },
  {
    name: "vote-before-the-append",
    file: "model/Disks.v",
    from: "VotesFor G r a v -> Accepted d (r, a)",
    to: "VotesFor G r a v -> True",
    proofs: "lemmas/Durability.v",
    breaks: "disk_invariant",
  },
  {
    name: "window-vote-one-round-later",
    file: "model/Decisions.v",
    from: "(seq (S r) window)",
    to: "(seq (S r) (S window))",
    proofs: "lemmas/Slots.v",
    breaks: "direct_commit",
  },
  {
    name: "window-recovered-two-rounds-above",
    file: "model/Graph.v",
    from: "last + 2 * window",
    to: "last + 2",
    proofs: "lemmas/Slots.v",
    breaks: "votes_reach_later_blocks",
  },
  {
    name: "window-with-blames",
    file: "model/Decisions.v",
    from: "(window =? 1) && (skip",
    to: "(window <=? 2) && (skip",
    proofs: "lemmas/Slots.v",
    breaks: "direct_skip",
  },
  {
    name: "read-after-old-slot",
    file: "model/Reads.v",
    from: "nameOf b <> (current t, a)",
    to: "nameOf b <> (S (current t), a)",
    proofs: "lemmas/Barriers.v",
    breaks: "new_slot_includes",
  },
  {
    name: "no-lone-writer",
    file: "model/Commits.v",
    from: "(w =? w') && has owners w",
    to: "false",
    proofs: "Theorems.v",
  },
  {
    name: "own-slot-is-anchor",
    file: "model/Decisions.v",
    from: "negb (owner =? memberOf a)",
    to: "true || (owner =? memberOf a)",
    proofs: "Theorems.v",
  },
  {
    name: "recovery-one-round-late",
    file: "model/Members.v",
    from: "highest + 3 * window",
    to: "highest + 3 * window + 1",
    proofs: "Theorems.v",
  },
];

/** Theorems that Coq accepts, and that the check must refuse with this text. */
export const GAPS = [
  { name: "unfinished-proof", theorem: "Theorem gap : False. Admitted.", refusal: "Admitted" },
  { name: "own-axiom", theorem: "Axiom gap : False.", refusal: "Axiom" },
  {
    name: "axiom-of-a-library",
    theorem: "Require Import Classical_Prop.\nTheorem gap P : ~ ~ P -> P. Proof. apply NNPP. Qed.",
    refusal: "rely on assumptions",
  },
] as const;

/** Runs a check in a copy of the build with one changed file. Returns its error, if it fails. */
function errorWith(changed: string, text: string, check: (build: Build) => void): ProofError | undefined {
  const folder = `${BUILD}-changed`;
  cpSync(BUILD, folder, { recursive: true });
  try {
    check(new Build(folder, (file) => (file === changed ? text : readSource(file))));
    return undefined;
  } catch (error) {
    if (error instanceof ProofError) return error;
    throw error;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export function checkWeakening(weakening: Weakening): string {
  const { breaks, file, proofs } = weakening;
  const error = errorWith(file, mutate(readSource(file), weakening), (build) => build.compile(proofs));
  if (error === undefined && breaks === undefined) return "is harmless";
  if (breaks !== undefined && error?.statement === breaks) return `breaks ${breaks}`;
  throw new Error(`it must break ${breaks ?? "nothing"}, but ${error?.message ?? "all proofs pass"}`);
}

export function checkGap({ refusal, theorem }: (typeof GAPS)[number]): string {
  const error = errorWith("Theorems.v", `${readSource("Theorems.v")}${theorem}\n`, (build) => build.checkProofs());
  if (error?.message.includes(refusal) !== true) throw new Error(error?.message ?? "the check accepts it");
  return "is refused";
}
