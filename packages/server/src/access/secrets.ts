// Hashes of passwords and tokens, so that no plain secret enters the log: `USER.SET ann PASSWORD swordfish` is submitted as
// `USER.SET ann HASH scrypt$…`.
//
// A password hash is `scrypt$ln$r$p$salt$hash`, with ln = log2 of scrypt's cost N, and salt and hash in base64url. Each hash
// contains its cost, so the default can change without invalidating old hashes.
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { type ByteString, bytesOf, CommandError, SHA256, type UserChange, userChanges } from "@quorate/machine";

/** The maximum size of a password or token. Longer secrets are refused, because hashing them costs time. */
export const SECRET_BYTES_MAX = 1024;
/** The minimum length of a token. Tokens are hashed without salt, so they must be too long to guess. */
const TOKEN_CHARACTERS_MIN = 32;

export interface PasswordCost {
  readonly ln: number;
  readonly r: number;
  readonly p: number;
}

/** The default scrypt parameters. One hash takes 32 MiB, and about 0.2 s on one core. */
export const DEFAULT_PASSWORD_COST: PasswordCost = { ln: 15, r: 8, p: 3 };

interface PasswordHash extends PasswordCost {
  readonly salt: Buffer;
  readonly hash: Buffer;
}

const SALT_BYTES = 16;
const HASH_BYTES = 32;
/**
 * The limit on the memory that scrypt may need for a password hash that a client sends. `PARALLEL_MAX` limits scrypt's
 * parallelism for such a hash.
 */
const MEMORY_BYTES_MAX = 64 * 1024 * 1024;
const PARALLEL_MAX = 8;

/** Replaces the passwords and tokens in the words of USER.SET by their hashes. */
export async function hashSecrets(
  words: readonly ByteString[],
  hash: (password: string) => Promise<string>,
): Promise<readonly ByteString[]> {
  const changes = userChanges(words);
  for (const change of changes) checkSecret(change);
  const hashed = [...words];
  for (const change of changes) {
    if (change.kind === "password") hashed.splice(change.at, 2, "HASH", await hash(textOfSecret(change.value)));
    if (change.kind === "token") hashed.splice(change.at, 2, "TOKENHASH", tokenHash(textOfSecret(change.value)));
  }
  return hashed;
}

/**
 * Whether the words of a USER.SET or USER.RULES command contain an unhashed password or token. Throws a `CommandError` if the
 * words are invalid.
 */
export function hasPlainSecret([command = "", name = "", ...args]: readonly ByteString[]): boolean {
  if (command.toUpperCase() === "USER.RULES") return args.some((rule) => /(^\(?| )[<>]/.test(rule));
  return userChanges([command, name, ...args]).some(({ kind }) => kind === "password" || kind === "token");
}

export function tokenHash(token: string): string {
  return createHash("sha256").update(token, "utf8").digest("hex");
}

/**
 * Validates one option of a command that changes a user. Throws a `CommandError` if the option's password, token or hash is
 * invalid. The error must not contain the secret.
 */
export function checkSecret(change: UserChange): void {
  if (change.kind === "password" && change.value === "") throw new CommandError("ERR the password is empty");
  if ((change.kind === "password" || change.kind === "token") && change.value.length > SECRET_BYTES_MAX)
    throw new CommandError(`ERR the password or token is longer than ${SECRET_BYTES_MAX} bytes`);
  if (change.kind === "token" && change.value.length < TOKEN_CHARACTERS_MIN)
    throw new CommandError(
      `ERR the token is shorter than ${TOKEN_CHARACTERS_MIN} characters; create a random one with openssl rand -hex 32`,
    );
  if (change.kind === "hash" && !isPasswordHash(change.value))
    throw new CommandError("ERR invalid password hash; send scrypt$ln$r$p$salt$hash, or the PASSWORD itself");
}

/**
 * Decodes a password or token as UTF-8. Throws a `CommandError` if it is not valid UTF-8, because clients send secrets as text,
 * and such bytes would not arrive unchanged through JSON.
 */
export function textOfSecret(bytes: ByteString): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytesOf(bytes));
  } catch {
    throw new CommandError("ERR the password or token is not UTF-8 text");
  }
}

/** Hashes a password with scrypt and a random salt. Runs on the thread pool. */
export async function hashPassword(password: string, cost: PasswordCost = DEFAULT_PASSWORD_COST): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  const hash = await derive(password, { ...cost, salt, hash: Buffer.alloc(HASH_BYTES) });
  return print({ ...cost, salt, hash });
}

/** Checks a password against a hash in its text form. Resolves with false if the hash is invalid. Runs on the thread pool. */
export async function passwordMatches(password: string, printed: string): Promise<boolean> {
  // `ACL SETUSER name #hash` gives the unsalted hash of Redis.
  if (/^sha256\$[0-9a-f]{64}$/.test(printed))
    return timingSafeEqual(Buffer.from(SHA256 + tokenHash(password)), Buffer.from(printed));
  const parts = parse(printed);
  return parts !== undefined && timingSafeEqual(await derive(password, parts), parts.hash);
}

export function isPasswordHash(printed: string): boolean {
  return parse(printed) !== undefined;
}

/** Returns the scrypt cost parameters of a password hash, as the text `ln$r$p`. Returns undefined for an invalid hash. */
export function costOf(printed: string): string | undefined {
  const parts = parse(printed);
  return parts && [parts.ln, parts.r, parts.p].join("$");
}

/**
 * Returns a dummy hash that no password matches. Checking a password against it takes as long as checking against a real hash
 * with the scrypt parameters `cost`.
 */
export function decoyOf(cost: string): string {
  return ["scrypt", cost, DECOY_TAIL].join("$");
}

const DECOY_TAIL = [SALT_BYTES, HASH_BYTES].map((length) => Buffer.alloc(length).toString("base64url")).join("$");

function derive(password: string, { ln, r, p, salt, hash }: PasswordHash): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const options = { N: 2 ** ln, r, p, maxmem: 2 * MEMORY_BYTES_MAX };
    scrypt(password, salt, hash.length, options, (error, key) => (error === null ? resolve(key) : reject(error)));
  });
}

function print({ ln, r, p, salt, hash }: PasswordHash): string {
  return ["scrypt", ln, r, p, salt.toString("base64url"), hash.toString("base64url")].join("$");
}

function parse(printed: string): PasswordHash | undefined {
  const match = /^scrypt\$(\d{1,2})\$(\d{1,2})\$(\d)\$([\w-]{11,86})\$([\w-]{22,86})$/.exec(printed);
  if (match === null) return undefined;
  const ln = Number(match[1]);
  const r = Number(match[2]);
  const p = Number(match[3]);
  const isAllowed = ln >= 1 && r >= 1 && p >= 1 && p <= PARALLEL_MAX && 128 * r * 2 ** ln <= MEMORY_BYTES_MAX;
  if (!isAllowed) return undefined;
  return { ln, r, p, salt: Buffer.from(match[4]!, "base64url"), hash: Buffer.from(match[5]!, "base64url") };
}
