// What a new replica asks a member before it starts. `address` is the member's port for peers.
import type { KeyObject } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { type Address, listOf, parseAddress } from "@quorate/server";
import { z } from "zod";
import { InquiryError, inquire } from "../transport/inquiry.ts";
import { TlsIdentity } from "../transport/tls-identity.ts";

export interface JoinOptions {
  readonly address: Address;
  readonly genesisHash: Uint8Array;
  /** The key of the new replica. */
  readonly privateKey: KeyObject;
  readonly signal?: AbortSignal;
}

export interface ClusterDescription {
  /** The content of `genesis.json`. The caller must check that it has the expected hash. */
  readonly genesis: string;
  /** The peer addresses of the current members, by name, as far as the asked member knows them. */
  readonly addresses: ReadonlyMap<string, Address>;
  /** The cluster's current feature level. */
  readonly level: number;
}

/**
 * A member's answer to a join request. `reply` is the member number of the new learner. `error` begins with the command's error
 * code.
 */
export type JoinAnswer = { readonly reply: string } | { readonly error: string };

const WITHIN_MS = 10_000;
/**
 * The pause between the requests for two pieces of the genesis, because a member answers only 20 such requests per second from
 * one address.
 */
const PIECE_PAUSE_MS = 100;
/**
 * The maximum number of pieces in which a genesis is downloaded. It is enough for a genesis with the largest allowed `services`
 * data, including the indentation of the JSON file.
 */
const PIECES_MAX = 400;

const description = z.object({
  piece: z.string(),
  pieces: z.int().max(PIECES_MAX),
  member: z.string(),
  level: z.int(),
  addresses: listOf(z.tuple([z.string(), z.string()])),
});
const refusal = z.object({ error: z.string() });
const joinAnswer = z.union([z.object({ reply: z.string() }), refusal]);

/**
 * Fetches the genesis, the members' addresses and the feature level from a member. `tokenKey` is the public key of the
 * invitation, in hex. Rejects with an `InquiryError` if that fails.
 */
export async function describeCluster(options: JoinOptions, tokenKey: string): Promise<ClusterDescription> {
  const describe = async (from: number): Promise<z.infer<typeof description>> => {
    const answer = await ask(options, { kind: "describe", from, tokenKey }, description.or(refusal));
    if ("error" in answer) throw new InquiryError(answer.error);
    return answer;
  };
  const answer = await describe(0);
  let genesis = answer.piece;
  for (let piece = 1; piece < answer.pieces; piece++) {
    await setTimeout(PIECE_PAUSE_MS);
    genesis += (await describe(genesis.length)).piece;
  }
  const addresses = new Map<string, Address>();
  for (const [name, text] of answer.addresses) {
    const address = parseAddress(text);
    if (address !== undefined) addresses.set(name, address);
  }
  return { genesis, level: answer.level, addresses: addresses.set(answer.member, options.address) };
}

/** Whether a replica of this cluster runs at the address. */
export function isAnswering(options: JoinOptions): Promise<boolean> {
  return ask(
    options,
    { kind: "describe", from: 0 },
    z.unknown().transform(() => true),
  ).catch((error: unknown) => {
    if (error instanceof InquiryError) return false;
    throw error;
  });
}

/**
 * Asks the member to submit `MEMBER.JOIN` with these arguments: name, public key, address, signature of the token, signature of the
 * key. Rejects with an `InquiryError`; the command may have been applied then.
 */
export function requestJoin(options: JoinOptions, words: readonly string[]): Promise<JoinAnswer> {
  return ask(options, { kind: "join", words }, joinAnswer);
}

export async function ask<Answer>(
  { privateKey, ...options }: JoinOptions,
  request: object,
  schema: z.ZodType<Answer>,
): Promise<Answer> {
  const answer = await inquire({ ...options, identity: new TlsIdentity(privateKey), withinMs: WITHIN_MS }, request);
  const { data } = schema.safeParse(answer);
  if (data === undefined) throw new InquiryError("the answer of the member is invalid; ask another member");
  return data;
}
