// `/v1/members`: lists the members, plans changes, and runs them as `MEMBER.*` commands with the user's permissions.
import type { MemberChanged, MemberChangeRequest, MembersReport } from "@quorate/client/api";
import { OPERATORS_PANEL, operatorsVote, toHex } from "@quorate/core";
import {
  hashOfCertificates,
  hasSignedCommands,
  invitedName,
  JOIN_TOKEN_MS,
  memberCommand,
  newSeed,
  printAddress,
  printJoinToken,
  tokenKeyOf,
} from "@quorate/server";
import type { Exchange, ServerContext } from "./exchange.ts";
import { isKeySignIn } from "./guard.ts";
import { planChange, stageOf, usualStake } from "./member-plan.ts";
import { memberChange, memberChangeRequest } from "./member-schemas.ts";
import { badRequest, problem } from "./problem.ts";
import { type Roster, readRoster } from "./roster.ts";
import { commandWords, runCommand } from "./run-commands.ts";

/** The maximum number of member addresses in a join token. More would make the token longer than a line or two. */
const TOKEN_ADDRESSES_MAX = 3;

type Word = string | number;
type Joining = Extract<MemberChangeRequest, { readonly kind: "add" | "observe" | "replace" }>;

export async function getMembers(exchange: Exchange): Promise<void> {
  const { replica, urls } = exchange.server;
  const roster = readRoster(replica);
  const members = roster.members.map(async (member): Promise<MembersReport["members"][number]> => {
    const { name, number, publicKey, stake } = member;
    const address = replica.addressOf(member);
    return {
      name,
      number,
      stake,
      self: number === replica.number,
      state: !roster.up.has(number) ? "down" : roster.failed.has(number) ? "recovering" : "up",
      key: toHex(publicKey),
      address: address === undefined ? null : printAddress(address),
      url: (await urls.of(member, exchange.signIn.user ?? "")) ?? null,
    };
  });
  exchange.sendJson(200, {
    cluster: replica.genesis.clusterId,
    epoch: roster.epoch,
    fault: roster.fault,
    window: roster.window,
    tolerance: stageOf(roster),
    members: await Promise.all(members),
    joining: roster.joining,
    observers: roster.observers,
    nextLocalName: nextLocalName(exchange.server, roster),
  } satisfies MembersReport);
}

function rosterForChange({ server: { replica } }: Exchange): Roster {
  if (replica.areMembersSelected)
    throw problem("NOPERM", "stake selects the members of this cluster; use quorate stake");
  if (replica.role !== "observer") return readRoster(replica);
  throw problem("ERR", `${replica.name} is an observer, and does not know which members are down; ask a member`);
}

export async function postPlan(exchange: Exchange): Promise<void> {
  const change = await exchange.json(memberChange);
  exchange.sendJson(200, planChange(rosterForChange(exchange), change));
}

export async function postChange(exchange: Exchange): Promise<void> {
  const request = await exchange.json(memberChangeRequest);
  const roster = rosterForChange(exchange);
  const plan = planChange(roster, request);
  const [risk] = plan.risks;
  // Without operators or without a quorum, the command fails, and force would not help.
  const isPossible = (roster.fault.byzantine === 0 || hasOperators(exchange)) && plan.before.failuresLeft >= 0;
  if (risk !== undefined && isPossible && request.force !== true) throw problem("NEEDSFORCE", risk.text);
  if (request.kind === "set" && (request.stake ?? request.address) === undefined)
    throw badRequest("give a stake or an address");
  const isJoining = request.kind === "add" || request.kind === "observe" || request.kind === "replace";
  const { invitation, ...key } = isJoining ? invite(exchange, roster, request) : { invitation: null };
  const command = memberCommand({ ...request, ...key }, usualStake(roster));
  if (roster.fault.byzantine > 0 && hasOperators(exchange) && isKeySignIn(exchange.request)) {
    return exchange.sendJson(200, {
      plan,
      epoch: roster.epoch,
      vote: null,
      command,
      invitation,
    } satisfies MemberChanged);
  }
  const { result, vote } = await change(exchange, roster, `${request.kind} ${request.name}`, command);
  if (invitation !== null && isJoining && request.start === true)
    exchange.server.faults?.join(invitation.name, invitation.token);
  const epoch = isJoining || vote !== null ? roster.epoch : result;
  exchange.sendJson(200, { plan, epoch, vote, invitation } satisfies MemberChanged);
}

/**
 * Runs a command that changes the members. In a Byzantine cluster with operators, it opens the operators' vote on that command
 * instead.
 */
async function change(
  exchange: Exchange,
  { fault }: Roster,
  subject: string,
  words: readonly Word[],
): Promise<{ readonly result: number; readonly vote: number | null }> {
  const isVoted = fault.byzantine > 0 && hasOperators(exchange);
  const result = await run(exchange, ...(isVoted ? operatorsVote(subject, words) : words));
  return { result, vote: isVoted ? result : null };
}

function hasOperators({ server: { replica } }: Exchange): boolean {
  // The first commit creates the panel of the genesis.
  if (replica.appliedIndex === 0) return replica.genesis.operators !== undefined;
  const outcome = replica.readStale(commandWords("PANEL.GET", OPERATORS_PANEL));
  return outcome.kind === "reply" && outcome.reply.kind === "map";
}

export async function deleteJoining(exchange: Exchange): Promise<void> {
  const name = exchange.paramText("name");
  const { faults, replica } = exchange.server;
  const { result, vote } = await change(exchange, readRoster(replica), `cancel ${name}`, ["MEMBER.CANCEL", name]);
  if (result === 0)
    throw problem("NOTFOUND", `${name} is neither invited, joining nor a spare; if it has become a member, remove it`);
  // The member that the cancelled replica would have replaced may have the same name.
  const isMember = readRoster(replica).members.some((member) => member.name === name);
  if (faults?.conditions !== undefined && !isMember && vote === null) faults.cancel(name);
  exchange.sendJson(200, vote === null ? {} : { vote });
}

function invite(
  exchange: Exchange,
  roster: Roster,
  request: Joining,
): { readonly invitation: MemberChanged["invitation"]; readonly tokenKey: string } {
  const { replica } = exchange.server;
  const { start = false, ttlMs = JOIN_TOKEN_MS } = request;
  const replaced = request.kind === "replace" ? request.name : undefined;
  const name = invitedName(request);
  if (start && name !== nextLocalName(exchange.server, roster))
    throw badRequest("start works only in a cluster of quorate local, and with the nextLocalName of GET /v1/members");
  if (start && request.tokenKey !== undefined) throw badRequest("start needs the whole token; give no tokenKey");
  // A Byzantine replica could join with a token that it has made, and would have two seats.
  if (!start && request.tokenKey === undefined && hasSignedCommands(replica))
    throw badRequest("in signed-command mode, no replica may see the token; give tokenKey, or use quorate member");
  const rank = ({ name, number }: Roster["members"][number]) =>
    roster.failed.has(number) ? 2 : name === replaced ? 1 : 0;
  const addresses = roster.members
    .toSorted((a, b) => rank(a) - rank(b))
    .flatMap((member) => replica.addressOf(member) ?? [])
    .slice(0, TOKEN_ADDRESSES_MAX);
  if (addresses.length === 0)
    throw problem(
      "ERR",
      `no address of a member is known; set one: quorate member set ${replica.name} --address HOST:PORT`,
    );
  const seed = newSeed();
  const { tokenKey = tokenKeyOf(seed) } = request;
  const expiresAt = Math.floor(replica.unixTime()) + ttlMs;
  const certificates = replica.certificatesFrom(0);
  const chain = {
    genesisHash: replica.genesisHash,
    epoch: certificates.length,
    certificatesHash: hashOfCertificates(certificates),
  };
  const token = printJoinToken({ seed, ...chain, name, addresses });
  return { invitation: { name, token, expiresAt }, tokenKey };
}

/**
 * Returns the name for the next replica of a `quorate local` cluster, or null for other clusters. `quorate local` derives the
 * folder and the ports of a replica from its name.
 */
function nextLocalName({ faults }: ServerContext, { joining, members }: Roster): string | null {
  if (faults?.conditions === undefined) return null;
  const taken = new Set([...members, ...joining].map(({ name }) => name));
  for (let place = faults.freePlace; ; place++) if (!taken.has(`r${place}`)) return `r${place}`;
}

/** Runs a command, and resolves with the integer that it returns. */
async function run(exchange: Exchange, ...words: readonly Word[]): Promise<number> {
  const { reply } = await runCommand(exchange, { words: commandWords(...words), options: {} });
  if (reply.kind === "simple" && reply.text === "PREPARING")
    throw problem(
      "PREPARING",
      "the replicas hash their state before the member leaves; repeat the request in a moment",
    );
  return reply.kind === "integer" ? Number(reply.value) : 0;
}
