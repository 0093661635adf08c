// Counts a ballot, and decides the vote if the ballot settles it.
import { NO_USER } from "../../accounts/usage.ts";
import { word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { shown } from "../../base/errors.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { decide } from "./decide.ts";
import { pollErrors } from "./errors.ts";
import { addTo, agreementKey } from "./layout.ts";
import { checkVector } from "./median.ts";
import { isSystemPanel, weightIn } from "./panels.ts";
import { type Poll, readBallot, writeBallot, writePoll } from "./polls.ts";
import { authenticate, hashOf } from "./signature.ts";

/** Limit for a value of the rule `agree`. */
export const BALLOT_BYTES_MAX = 4096;
/** A value of this size or more stands in a key as its hash, which has this size. */
const HASH_DIGITS = 64;

/** Returns the state of the vote after the ballot. */
export function castBallot(
  context: KernelContext,
  poll: Poll,
  voter: ByteString,
  value: ByteString,
  signature: ByteString,
): Poll["state"] {
  const weight = weightIn(context, poll.roster, voter);
  if (weight === 0) throw pollErrors.unknownVoter(shown(voter), poll.id);
  const choice = choiceOf(context, poll, value);
  authenticate(context, poll, voter, value, signature);
  const earlier = readBallot(context, poll.id, voter);
  if (earlier !== undefined) {
    if ((poll.rule === "approve" ? word(earlier.value) : earlier.value) === choice) return poll.state;
    throw pollErrors.secondBallot(voter);
  }
  checkOpen(context, poll);
  const owner = isSystemPanel(poll.panel) ? NO_USER : context.owners.idOf(context.user);
  writeBallot(context, owner, poll.id, voter, { weight, signature, value });
  const counted = { ...poll, cast: poll.cast + weight, support: supportAfter(context, poll, choice, weight) };
  const verdict = verdictOf(counted);
  if (verdict === undefined) {
    writePoll(context, counted);
    return "open";
  }
  const agreed = poll.rule === "agree" && verdict === "approved" ? value : undefined;
  return decide(context, counted, verdict, agreed);
}

/** A vote can be open after its deadline, if many deadlines are due at once. */
export function checkOpen({ time }: KernelContext, { id, state, deadline }: Poll): void {
  if (state !== "open") throw pollErrors.voteClosed(id, state);
  if (time >= deadline) throw pollErrors.voteOverdue(id);
}

/** The value as the rule compares it. Throws if the rule does not allow it. */
function choiceOf({ budget }: KernelContext, { rule, length }: Poll, value: ByteString): ByteString {
  if (rule === "approve") {
    if (!/^(?:yes|no)$/i.test(value)) throw pollErrors.ballotYesOrNo();
    return word(value);
  }
  if (rule === "median") checkVector(budget, value, length);
  else if (value.length > BALLOT_BYTES_MAX) throw pollErrors.ballotTooLarge(BALLOT_BYTES_MAX);
  return value;
}

function supportAfter(context: KernelContext, { id, rule, support }: Poll, choice: ByteString, weight: number): number {
  if (rule !== "agree") return rule === "median" || choice === "yes" ? support + weight : support;
  const key = agreementKey(id, choice.length < HASH_DIGITS ? choice : hashOf(context, choice));
  return Math.max(support, addTo(context, key, weight));
}

function verdictOf({ rule, cast, support, threshold, total }: Poll): "approved" | "rejected" | undefined {
  if (rule === "median") return cast === total ? "approved" : undefined;
  if (support >= threshold) return "approved";
  return support + (total - cast) < threshold ? "rejected" : undefined;
}
