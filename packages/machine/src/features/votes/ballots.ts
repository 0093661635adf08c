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
import { deferEnd, isSuspended, type Poll, readBallot, verdictOf, writeBallot, writePoll } from "./polls.ts";
import { authenticate, hashOf } from "./signature.ts";

/** The maximum size of a ballot's value in a vote in which the voters agree on a value (the option `AGREE`). */
export const BALLOT_BYTES_MAX = 4096;
/**
 * The length of a hash in hex. In a vote in which the voters must agree on a value, the tally for each proposed value is stored
 * under a key that contains the value. If the value has this length or more, the key contains its hash instead.
 */
const HASH_DIGITS = 64;

/** Records a voter's ballot, and decides the vote if the ballot settles it. Returns the state of the vote afterwards. */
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
  if (!isSuspended(context, poll)) return decide(context, counted, verdict, agreed);
  deferEnd(context, counted, agreed);
  return "open";
}

/**
 * Throws if a vote is decided or its deadline has passed. The deadline needs its own test: if many deadlines are due at once, a
 * vote can remain in the state `open` until a later commit processes its deadline.
 */
export function checkOpen({ time }: KernelContext, poll: Poll): void {
  const { id, state, deadline } = poll;
  if (state !== "open") throw pollErrors.voteClosed(id, state);
  if (verdictOf(poll) !== undefined) throw pollErrors.voteDeferred(id);
  if (time >= deadline) throw pollErrors.voteOverdue(id);
}

/** Returns a ballot's value in the form that the vote's rule compares. Throws if the rule does not allow the value. */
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
