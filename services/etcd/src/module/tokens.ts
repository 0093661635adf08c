// The auth tokens that etcd's clients use after they have sent their password. All replicas accept a token until it expires, or
// until the secrets of its user change. The state stores only the token's hash.
import {
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  type DeadlineKind,
  integer,
  NO_KEYS,
  NULL,
  OK,
  type RecordKind,
  SHA1_BYTES_PER_STEP,
  sha1,
  sized,
  Unpacker,
  type User,
  u48,
} from "@quorate/machine";
import { errors } from "./errors.ts";
import { Words } from "./words.ts";

export const TOKENS: RecordKind = { name: "etcd.tokens", hasOwners: true };

/** The lifetime of an auth token, which is etcd's default. Servers extend a token that is in use. */
export const TOKEN_MS: number = 5 * 60_000;

export const tokenEnds: DeadlineKind = {
  name: "etcd.token",
  run: (context, { id }) => context.records(TOKENS).delete(id),
};

const secretsOf = ({ nopass, passwords, tokens }: User): string => [String(nopass), ...passwords, ...tokens].join(" ");

/**
 * Returns a digest of a user's stored secrets, which changes whenever they change. An auth token is valid only as long as this
 * digest stays the same. Knowing a password is not enough to compute the digest, because the stored password hashes have a salt.
 * Only servers and administrators can compute it.
 */
export const markOf = (user: User): ByteString => sha1(secretsOf(user));

function hasMark({ meter }: CommandContext, user: User, mark: ByteString): boolean {
  meter.chargeScan(secretsOf(user).length, SHA1_BYTES_PER_STEP);
  // Any client could compute the mark of a user that signs in only with a certificate.
  return (user.nopass || user.passwords.length + user.tokens.length > 0) && markOf(user) === mark;
}

function readToken(context: CommandContext, hash: ByteString) {
  const records = context.records(TOKENS);
  const record = records.get(hash);
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return { owner: records.ownerOf(hash)!, endsAt: from.u48(), name: from.sized(), mark: from.rest() };
}

const HASH = "6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b";

export const tokenCommands: readonly CommandDefinition[] = [
  {
    name: "ETCD.SIGNIN",
    arity: 3,
    // The command is `no-multi`, because a timer could otherwise create a token after the password has changed.
    flags: ["write", "no-multi", "changes-no-keys", "when-suspended"],
    keys: NO_KEYS,
    summary:
      "The etcd server runs it for a user whose password it has checked. The token with this hash is then valid for five minutes. The mark is a digest of the stored secrets that it has checked; the command fails if they have changed.",
    isInternal: true,
    syntax: "ETCD.SIGNIN sha256 mark",
    examples: [
      {
        run: `ETCD.SIGNIN ${HASH} 0`,
        reply: "(error) INVALID give the SHA-256 hash of a token in hexadecimal, as a user that has signed in",
      },
    ],
    run(context, args) {
      const words = new Words(args);
      const hash = words.text();
      const mark = words.text();
      const user = context.access.readUser(context.user);
      if (user === undefined || hash.length !== 64 || !/^[0-9a-f]+$/.test(hash)) throw errors.invalidToken();
      if (!hasMark(context, user, mark)) throw errors.usersChanged();
      const records = context.records(TOKENS);
      const before = readToken(context, hash);
      const endsAt = context.start + TOKEN_MS;
      if (before !== undefined && before.owner !== user.id) throw errors.invalidToken();
      if (before !== undefined) records.clearDeadline(tokenEnds.name, hash, before.endsAt, user.id);
      records.put(hash, u48(endsAt) + sized(user.name) + mark, user.id, user.tenant);
      records.setDeadline(tokenEnds.name, hash, endsAt, user.id);
      return OK;
    },
  },
  {
    name: "ETCD.TOKEN",
    arity: 2,
    flags: ["readonly", "admin", "no-multi"],
    keys: NO_KEYS,
    summary:
      "Returns the user of the token with this hash, the log time at which the token ends, `USER.REVISION`, and the mark. Null if the token is invalid.",
    isInternal: true,
    syntax: "ETCD.TOKEN sha256",
    examples: [{ run: `ETCD.TOKEN ${HASH}`, reply: "(nil)" }],
    run(context, [hash]) {
      const token = readToken(context, hash!);
      const user = token && context.access.readUser(token.name);
      if (token === undefined || user?.id !== token.owner || !hasMark(context, user, token.mark)) return NULL;
      return array([bulk(user.name), integer(token.endsAt), integer(context.access.usersRevision), bulk(token.mark)]);
    },
  },
];
