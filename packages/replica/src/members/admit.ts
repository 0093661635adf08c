// Answers the inquiries of a replica that wants to join; join.ts sends them.
import { toHex } from "@quorate/core";
import { type Cluster, CommandError, checkJoin, type Roster } from "@quorate/machine";
import {
  type Address,
  indeterminateText,
  listOf,
  type Outcome,
  printAddress,
  type RunningReplica,
  refusalText,
} from "@quorate/server";
import { z } from "zod";
import type { JoinAnswer } from "./join.ts";

/** The information that a joining replica needs for its configuration. */
export interface Description {
  /** The content of `genesis.json`. */
  readonly genesis: string;
  /** The configured addresses of peers, by name. */
  readonly addresses: ReadonlyMap<string, Address>;
}

export interface AdmitOptions {
  readonly replica: RunningReplica;
  readonly cluster: Cluster;
  /** Returns the membership in this replica's state, or undefined while the state is not open. */
  roster(): Roster | undefined;
  readonly description: Description | undefined;
}

const request = z.union([
  z.object({ kind: z.literal("describe"), from: z.int().nonnegative(), tokenKey: z.string().optional() }),
  z.object({ kind: z.literal("join"), words: listOf(z.string().max(256)).length(5) }),
]);

const NOT_INVITED = "ERR the token is used, cancelled or expired; ask for a new one";
const JOIN_WITHIN_MS = 4_000;
/**
 * The number of characters of the genesis in one answer. With the data of services, the genesis can be much larger than an
 * answer, so it is sent in pieces.
 */
const PIECE_LENGTH = 100_000;

/** Answers one inquiry of a replica that wants to join. Resolves with undefined if the request is invalid. */
export async function admit(options: AdmitOptions, inquiry: unknown): Promise<unknown> {
  const { data } = request.safeParse(inquiry);
  if (data === undefined) return undefined;
  if (data.kind === "join") return await join(options, data.words);
  const { from, tokenKey } = data;
  if (mayRead(options, tokenKey)) return describe(options, from);
  if (tokenKey !== undefined && !(await catchUp(options))) return unreadyAnswer(options);
  return mayRead(options, tokenKey) ? describe(options, from) : { error: NOT_INVITED };
}

/**
 * Runs a linearizable read, and resolves with whether this replica now has all earlier writes. Call it before refusing a replica
 * that wants to join. That replica takes a refusal as final, and even a ready member may not have applied its invitation yet.
 */
async function catchUp({ replica }: AdmitOptions): Promise<boolean> {
  if (!replica.ready().ready) return false;
  const { kind } = await new Promise<Outcome>((resolve) => replica.read([Buffer.from("MEMBER.LIST")], resolve));
  return kind === "reply";
}

function unreadyAnswer({ replica }: AdmitOptions): JoinAnswer {
  const { ready, why } = replica.ready();
  if (ready) return { error: refusalText("no-quorum", replica.machineConfig) };
  return { error: `NOQUORUM ${replica.name} is not ready (${why}); ask another member` };
}

/**
 * Whether a replica that wants to join may read the genesis. If the genesis defines users, it contains the hashes of their
 * secrets, so the replica must have an open invitation. The exception is a cluster whose members are selected by stake, because
 * such a cluster has no invitations.
 */
function mayRead({ replica, roster }: AdmitOptions, tokenKey: string | undefined): boolean {
  if (replica.genesis.users === undefined || replica.areMembersSelected) return true;
  const open = roster()?.invitations.filter(({ expiresAt }) => expiresAt > replica.now()) ?? [];
  return open.some(({ publicKey }) => toHex(publicKey) === tokenKey);
}

function describe({ description, replica }: AdmitOptions, from: number): unknown {
  if (description === undefined) return undefined;
  const addresses = replica.epoch.members.flatMap(({ address, name }) => {
    const configured = description.addresses.get(name);
    return address !== "" ? [[name, address]] : configured === undefined ? [] : [[name, printAddress(configured)]];
  });
  const { genesis } = description;
  const piece = genesis.slice(from, from + PIECE_LENGTH);
  const level = replica.status().level.current;
  return { piece, pieces: Math.ceil(genesis.length / PIECE_LENGTH), member: replica.name, addresses, level };
}

/**
 * Checks a replica's request to join the cluster, and submits the command `MEMBER.JOIN` for it. The command is submitted only if
 * the replica has an invitation that is not used yet, so that strangers cannot fill the log.
 */
async function join(options: AdmitOptions, words: readonly string[], isCurrent = false): Promise<JoinAnswer> {
  const { cluster, replica } = options;
  const roster = options.roster();
  const { ready } = replica.ready();
  if (roster === undefined) return unreadyAnswer(options);
  try {
    const { number } = checkJoin(cluster, roster, replica.now(), words);
    // A repeated request needs no quorum: the quorum may already need the replica that asks.
    if (roster.invitations.every((invitation) => invitation.number !== number)) return { reply: String(number) };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    if (!ready) return unreadyAnswer(options);
    if (isCurrent) return { error: error.message };
    return (await catchUp(options)) ? await join(options, words, true) : unreadyAnswer(options);
  }
  if (!ready) return unreadyAnswer(options);
  const command = ["MEMBER.JOIN", ...words].map((word) => Buffer.from(word));
  return await new Promise((resolve) =>
    replica.submit({ words: command, user: "", notAfter: replica.now() + JOIN_WITHIN_MS }, (outcome) => {
      if (outcome.kind === "refused") resolve({ error: refusalText(outcome.reason, replica.machineConfig) });
      else if (outcome.kind === "indeterminate") resolve({ error: indeterminateText(outcome.why, {}) });
      else if (outcome.reply.kind === "error") resolve({ error: outcome.reply.text });
      else resolve({ reply: outcome.reply.kind === "integer" ? String(outcome.reply.value) : "" });
    }),
  );
}
