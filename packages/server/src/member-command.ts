// The `MEMBER.*` command for a change of the members. A replica runs it, and `quorate member` composes it again before it signs.
import type { MemberChangeRequest } from "@quorate/client/api";

export const JOIN_TOKEN_MS = 3_600_000;

type Word = string | number;
type Joining = Extract<MemberChangeRequest, { readonly kind: "add" | "observe" | "replace" }>;

/**
 * Returns the words of the `MEMBER.*` command for a requested change of the members. A request that adds a replica must have
 * `tokenKey`, the public key of the replica's join token. A new member gets `usualStake` unless the request has a stake.
 */
export function memberCommand(request: MemberChangeRequest, usualStake: number): readonly string[] {
  return [...wordsOf(request, usualStake), ...(request.force === true ? ["FORCE"] : [])].map(String);
}

export const invitedName = (request: Joining): string =>
  (request.kind === "replace" ? request.successor : undefined) ?? request.name;

function wordsOf(request: MemberChangeRequest, usualStake: number): readonly Word[] {
  if (request.kind === "remove") return ["MEMBER.REMOVE", request.name];
  if (request.kind === "set")
    return ["MEMBER.SET", request.name, ...option("STAKE", request.stake), ...option("ADDRESS", request.address)];
  const { tokenKey, ttlMs = JOIN_TOKEN_MS } = request;
  return ["MEMBER.INVITE", invitedName(request), tokenKey!, ...placeOptions(request, usualStake), "TTL", ttlMs];
}

function placeOptions(request: Joining, usualStake: number): readonly Word[] {
  if (request.kind === "observe") return ["OBSERVER", ...option("FROM", request.feeders?.join(","))];
  if (request.kind === "replace") return [...option("STAKE", request.stake), "REPLACE", request.name];
  if (request.spareAfterMs !== undefined) return [...option("STAKE", request.stake), "SPARE", request.spareAfterMs];
  return ["STAKE", request.stake ?? usualStake];
}

const option = (name: string, value: Word | undefined): readonly Word[] => (value === undefined ? [] : [name, value]);
