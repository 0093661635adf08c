// Votes and panels as replies. They depend only on the state, so a client can compare the replies of several replicas.

import { OPERATOR, userNameOf } from "../../access/principals.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import type { Arguments } from "../../base/command.ts";
import { array, bulk, bulkOrNull, integer, NULL, type Reply } from "../../base/reply.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { isSystemPanel, type Panel, votersOf } from "./panels.ts";
import { type Poll, readBallot, readDigest, readMotion, readOutcome, readSubject } from "./polls.ts";

type Fields = Readonly<Record<string, Reply>>;

const mapOf = (fields: Fields): Reply => ({
  kind: "map",
  entries: Object.entries(fields).map(([name, value]) => [bulk(name), value]),
});

const wordsOf = (words: readonly ByteString[] = []): Reply => array(words.map(bulk));

/** Matches the options of USER.SET that are followed by a hash. */
const BEFORE_HASH = /^(?:hash|tokenhash|revoke)$/i;
/** Matches the rules of USER.RULES that contain a hash. */
const WITH_HASH = /^[#!]/;

/**
 * Replaces the password and token hashes in a command by `(hidden)`. It matches single words and does not parse the command,
 * because the command may be invalid, or the hashes may be in a nested command of a transaction.
 */
const withoutHashes = (words: Arguments): Arguments =>
  words.map((word, at) => (WITH_HASH.test(word) || BEFORE_HASH.test(words[at - 1] ?? "") ? "(hidden)" : word));

/**
 * Whether the running user may see the password and token hashes in the commands that are attached to a vote. They are hidden
 * only in votes of the operators, because no other vote can change users. Administrators and the vote's opener see them, and so
 * do the operators, who need the exact commands to sign a ballot.
 */
function maySeeHashes({ access, owners, user }: KernelContext, { opener, panel }: Poll): boolean {
  return !isSystemPanel(panel) || user === OPERATOR || owners.is(opener, user) || access.isAdministrator;
}

function summaryOf(context: KernelContext, poll: Poll): Fields {
  const { aheadMs } = context;
  return {
    id: integer(poll.id),
    state: bulk(poll.state),
    subject: bulk(readSubject(context, poll.id)),
    panel: bulk(poll.panel),
    rule: bulk(poll.rule),
    threshold: integer(poll.threshold),
    support: integer(poll.support),
    cast: integer(poll.cast),
    total: integer(poll.total),
    deadline: integer(poll.deadline - aheadMs),
  };
}

export const summaryReply = (context: KernelContext, poll: Poll): Reply => mapOf(summaryOf(context, poll));

export function pollReply(context: KernelContext, poll: Poll): Reply {
  const { database, onApproval, onRejection } = readMotion(context, poll.id);
  const { result, failure } = readOutcome(context, poll.id);
  const isWhole = maySeeHashes(context, poll);
  const commandsOf = (commands: readonly Arguments[]): Reply =>
    array(commands.map((words) => wordsOf(isWhole ? words : withoutHashes(words))));
  return mapOf({
    ...summaryOf(context, poll),
    result: bulkOrNull(result),
    failure: failure?.kind === "error" ? bulk(failure.text) : NULL,
    onApproval: commandsOf(onApproval),
    onRejection: commandsOf(onRejection),
    opener: bulk(utf8(userNameOf(poll.opener.name))),
    revision: integer(poll.revision),
    tolerated: integer(poll.tolerated),
    length: integer(poll.length),
    database: integer(database),
    keepMs: integer(poll.keepMs),
    genesis: bulk(context.cluster),
    digest: bulk(readDigest(context, poll.id)),
  });
}

export const resultReply = (context: KernelContext, poll: Poll): Reply =>
  array([bulk(poll.state), bulkOrNull(readOutcome(context, poll.id).result)]);

export function ballotsReply(context: KernelContext, { id, roster }: Poll): Reply {
  return array(
    votersOf(context, roster).map(({ name, weight }) => {
      const ballot = readBallot(context, id, name);
      return array([
        bulk(name),
        integer(weight),
        bulkOrNull(ballot?.value),
        bulkOrNull(ballot?.signature || undefined),
      ]);
    }),
  );
}

export function panelReply({ revision, owner, voters, total, self, grant }: Panel): Reply {
  return mapOf({
    revision: integer(revision),
    owner: bulk(utf8(userNameOf(owner.name))),
    voters: integer(voters),
    total: integer(total),
    self: bulkOrNull(self),
    threshold: bulkOrNull(grant?.threshold),
    openers: wordsOf(grant?.openers.map(({ name }) => name)),
    rules: wordsOf(grant?.rules),
  });
}

export const votersReply = (context: KernelContext, { roster }: Panel): Reply =>
  array(votersOf(context, roster).map(({ name, weight }) => array([bulk(name), integer(weight)])));
