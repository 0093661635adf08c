// The users of a soak. They fit signed-command mode: each has a key, or is bound to members.
import { type Client, connect } from "@quorate/client";
import { generateUserKey, keyUser } from "@quorate/client/keys";
import { tokenHash } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";

/**
 * The user as whom the soak's clients sign in if they cannot sign their commands: the clients of Redis, WebSocket, etcd and
 * Ethereum.
 */
export const PROGRAMS = { name: "programs", token: "programs".padEnd(32, "0") };

/** The user of the overloading client. A replica closes connections of the user with the most memory, so no other client shares it. */
export const GREEDY = { name: "greedy", token: "greedy".padEnd(32, "0") };

/** The users that each new member must be allowed to sign in. */
export const BOUND_USERS = [PROGRAMS, GREEDY];

/** The signing keys of the soak's users. The user `shop` belongs to a tenant. */
export const KEYS = { admin: await generateUserKey(), app: await generateUserKey(), shop: await generateUserKey() };

export type KeyUser = keyof typeof KEYS;

export const FIRST_USER = ["USER.SET", "admin", "KEY", KEYS.admin.publicKey, "+@all"];

export const otherUsers = (members: readonly string[]): readonly (readonly string[])[] => [
  ["USER.SET", "app", "KEY", KEYS.app.publicKey, "+@all", "-@admin"],
  ["TENANT.SET", "shop"],
  ["USER.SET", "shop", "KEY", KEYS.shop.publicKey, "+@all", "-@admin", "TENANT", "shop"],
  ...BOUND_USERS.map(({ name, token }) => [
    ...["USER.SET", name, "TOKENHASH", tokenHash(token), "+@all", "-@admin"],
    ...members.flatMap((member) => ["MEMBER", member]),
  ]),
];

/** Connects a client that signs as this user. Given a single URL, the client trusts that replica and uses no other replica. */
export function connectAs(user: KeyUser, urls: string | readonly string[]): Client {
  const only = typeof urls === "string" ? { byzantine: 0, followMembers: false } : {};
  const client = connect(urls, { ...keyUser({ user, key: KEYS[user] }), ...only });
  atEnd(() => client.close());
  return client;
}
