// What servers check for key users and bound users. The machine decides about each command of the log; these checks concern sign-in,
// and the commands that observers forward.
import { createPublicKey, verify } from "node:crypto";
import { type Command, SIGNATURE_BYTES, signInStatement, toHex } from "@quorate/core";
import { byteString, bytesOf, CommandError, type Reply, utf8 } from "@quorate/machine";
import type { ReplicaApi } from "../replica-api.ts";

/** A signed sign-in is valid for at most this time. Clients choose less, because their clocks may be ahead. */
const SIGN_IN_MS_MAX = 15 * 60_000;
/** Checked for a name without keys, so that the duration does not show whether a user exists. */
const DECOY_KEY = "3b6a27bcceb6a42d62a3a8d02a6f0d73653215771de243a63ac048a18b59da29";
/** Observers write them for themselves, or for WATCH. */
const OF_OBSERVERS: ReadonlySet<string> = new Set(["CHANGES.RANGE", "EVICTION.TOUCH", "LEVEL.SUPPORT"]);

function query(replica: ReplicaApi, ...words: readonly string[]): Reply | undefined {
  const outcome = replica.readStale(words.map((word) => bytesOf(utf8(word))));
  return outcome.kind === "reply" ? outcome.reply : undefined;
}

/** A field of USER.GET, as a list. */
function fieldOf(replica: ReplicaApi, user: string, field: string): readonly string[] {
  const reply = query(replica, "USER.GET", user);
  const entries = reply?.kind === "map" ? reply.entries : [];
  const value = entries.find(([name]) => name.kind === "bulk" && name.value === field)?.[1];
  const items = value?.kind === "array" ? value.items : [value];
  return items.flatMap((item) => (item?.kind === "bulk" ? item.value : []));
}

export function isGuarded(replica: ReplicaApi): boolean {
  const reply = query(replica, "USER.GUARDED");
  return reply?.kind === "integer" && reply.value === 1;
}

/** Why a user with a correct password, token or certificate cannot use this replica, as an error reply. */
export function signInRefusal(replica: ReplicaApi, user: string): string | undefined {
  if (!isGuarded(replica)) return undefined;
  if (fieldOf(replica, user, "keys").length > 0)
    return `NOPERM '${user}' has a key, and signs in only with it; use the HTTP API with that key`;
  const members = fieldOf(replica, user, "members");
  if (members.includes(replica.name)) return undefined;
  const others = members.length === 0 ? "" : `sign in at ${members.join(" or ")}, or `;
  return `NOPERM '${user}' is not bound to ${replica.name}; ${others}ask an administrator for USER.SET ${user} MEMBER ${replica.name}`;
}

/**
 * The user of `name:expiry:signature`; undefined if it is invalid. Each replica accepts it until it expires, also from a member that
 * has seen it. So in a guarded cluster, it must allow nothing but reads.
 */
export function userOfSignIn(replica: ReplicaApi, credentials: string): string | undefined {
  const [, user = "", expiry = "", hex = ""] = /^([\w.:@-]{1,64}):(\d{1,15}):([0-9a-f]+)$/.exec(credentials) ?? [];
  if (hex.length !== 2 * SIGNATURE_BYTES) return undefined;
  const leftMs = Number(expiry) - replica.unixTime();
  if (leftMs < 0 || leftMs > SIGN_IN_MS_MAX)
    throw new CommandError("WRONGPASS the signed sign-in has expired, or lasts too long; check the client's clock");
  const statement = signInStatement(toHex(replica.genesisHash), user, Number(expiry));
  const keys = keysOfUser(replica, user);
  const isSigned = isSignedBy(keys.length > 0 ? keys : [DECOY_KEY], statement, Buffer.from(hex, "hex"));
  return isSigned && keys.length > 0 && fieldOf(replica, user, "state")[0] === "on" ? user : undefined;
}

export const keysOfUser = (replica: ReplicaApi, user: string): readonly string[] => fieldOf(replica, user, "keys");

export function isSignedBy(keys: readonly string[], statement: Uint8Array, signature: Uint8Array): boolean {
  return keys.some((key) => {
    const x = Buffer.from(key, "hex").toString("base64url");
    const publicKey = createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x } });
    return verify(null, statement, publicKey, signature);
  });
}

/** The members that may learn the user's password or token. Undefined: all. */
export function trustedMembers(replica: ReplicaApi, user: string): readonly string[] | undefined {
  return isGuarded(replica) && keysOfUser(replica, user).length === 0 ? fieldOf(replica, user, "members") : undefined;
}

/** Whether the machine accepts the commands that this replica writes for the user without a signature. */
export function speaksFor(replica: ReplicaApi, user: string): boolean {
  if (replica.epoch.fault.byzantine === 0 || !isGuarded(replica)) return true;
  return replica.role !== "observer" && fieldOf(replica, user, "members").includes(replica.name);
}

/** Why a member does not write the command of an observer into its block, where it would count as the member's own. */
export function forwardingRefusal(replica: ReplicaApi, { user, words }: Command): string | undefined {
  if (replica.epoch.fault.byzantine === 0) return undefined;
  const name = byteString(words[0]!);
  const isSelfSigned = replica.commands.get(name.toLowerCase())?.flags.includes("self-signed") === true;
  const isOwn = user === "" && (OF_OBSERVERS.has(name) || isSelfSigned);
  if (isOwn || !isGuarded(replica) || fieldOf(replica, user, "keys").length > 0) return undefined;
  return "NOPERM in a guarded cluster, observers forward only the commands of key users that fit into a block; send the command to a member";
}
