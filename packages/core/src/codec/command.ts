// Encodes commands for the log. The bounds are part of the format, because every replica must accept the same commands.

import { decodeUtf8, encodeUtf8 } from "../bytes.ts";
import { invariant } from "../invariant.ts";
import { type Command, type Numbering, SIGNATURE_BYTES, type SignInStamp } from "../ports.ts";
import { printRejection, type Rejection, reject } from "../rejection.ts";
import { Reader } from "./reader.ts";

/** The maximum number of words (name and arguments) in a command. Decoding this many words takes about 100 ms. */
export const WORDS_MAX: number = 512 * 1024;
/** The maximum length of a session id or a user name, in UTF-8 bytes. */
export const NAME_BYTES_MAX = 128;

const VERSION = 0x10;
const SESSION = 1;
const USER = 2;
const CLIENT_SIGNATURE = 4;
const STAMP = 8;
const ORDER = 0x80;

const LENGTH_BYTES_MAX = 5;
/** The maximum size of the fixed part of an encoded command: the flags, nine numbers of up to eight bytes, and a signature. */
const FIXED_BYTES_MAX = 1 + 9 * 8 + SIGNATURE_BYTES;
const SHORT_BYTES = 32;

/**
 * Returns the reason why a command cannot be encoded, or undefined if it can. Servers use this function to check the commands of
 * clients.
 */
export function checkCommand(command: Command): Rejection | undefined {
  const { words, session, user, notAfter, clientSignature } = command;
  if (words.length === 0) return reject("bad-number", { words: 0 });
  if (words.length > WORDS_MAX) return reject("too-large", { words: words.length, max: WORDS_MAX });
  if (!isWhole(notAfter)) return reject("bad-number", { notAfter });
  if (isNameTooLong(user)) return reject("too-large", { user, max: NAME_BYTES_MAX });
  if (session !== undefined) {
    const { id, sequence, acknowledgedUpTo, order } = session;
    if (isNameTooLong(id)) return reject("too-large", { session: id, max: NAME_BYTES_MAX });
    if (!isWhole(sequence) || !isWhole(acknowledgedUpTo)) return reject("bad-number", { sequence, acknowledgedUpTo });
    if (order !== undefined && !(isWhole(order.generation) && isWhole(order.after))) return reject("bad-number", order);
  }
  if (clientSignature !== undefined && clientSignature.length !== SIGNATURE_BYTES) {
    return reject("bad-signature", { length: clientSignature.length, expected: SIGNATURE_BYTES });
  }
  return undefined;
}

/** Encodes a command for the log. The command must pass `checkCommand`. */
export function encodeCommand(command: Command): Uint8Array {
  const refused = checkCommand(command);
  invariant(refused === undefined, () => `command cannot be encoded: ${printRejection(refused!)}`);
  const bytes = new Uint8Array(commandBytesMax(command));
  return bytes.slice(0, writeCommand(bytes, 0, command));
}

/** Returns an upper bound for the size of the encoded command. */
export function commandBytesMax({ words, session, user }: Command): number {
  let bytes = FIXED_BYTES_MAX + 3 * user.length + 3 * (session?.id.length ?? 0);
  for (const word of words) bytes += word.length + LENGTH_BYTES_MAX;
  return bytes;
}

/** Writes the encoded command at the offset `at`, and returns the offset after it. The command must pass `checkCommand`. */
export function writeCommand(bytes: Uint8Array, at: number, command: Command): number {
  const { words, session, user, notAfter, clientSignature, stamp } = command;
  bytes[at++] =
    VERSION |
    (session === undefined ? 0 : SESSION) |
    (session?.order === undefined ? 0 : ORDER) |
    (user === "" ? 0 : USER) |
    (clientSignature === undefined ? 0 : CLIENT_SIGNATURE) |
    (stamp === undefined ? 0 : STAMP);
  at = writeVarint(bytes, at, notAfter);
  if (stamp !== undefined) at = writeVarint(bytes, at, 2 * stamp.usersRevision + Number(stamp.isConfirmed));
  if (session !== undefined) {
    at = writeSized(bytes, at, encodeUtf8(session.id));
    at = writeVarint(bytes, at, session.sequence);
    at = writeVarint(bytes, at, session.acknowledgedUpTo);
    if (session.order !== undefined) {
      at = writeVarint(bytes, at, session.order.generation);
      at = writeVarint(bytes, at, session.order.after);
    }
  }
  if (user !== "") at = writeSized(bytes, at, encodeUtf8(user));
  if (clientSignature !== undefined) {
    bytes.set(clientSignature, at);
    at += clientSignature.length;
  }
  at = writeVarint(bytes, at, words.length);
  for (const word of words) at = writeSized(bytes, at, word);
  return at;
}

function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  // Shifts are exact below 2^31 only.
  for (; value > 0x7fff_ffff; value = Math.floor(value / 0x80)) bytes[at++] = value | 0x80;
  for (; value >= 0x80; value >>>= 7) bytes[at++] = value | 0x80;
  bytes[at++] = value;
  return at;
}

function writeSized(bytes: Uint8Array, at: number, word: Uint8Array): number {
  const { length } = word;
  at = writeVarint(bytes, at, length);
  // For a short word, a loop is faster than a call of `set`.
  if (length > SHORT_BYTES) bytes.set(word, at);
  else for (let index = 0; index < length; index++) bytes[at + index] = word[index]!;
  return at + length;
}

/** Decodes a command. Its words are views of `bytes`. */
export function decodeCommand(bytes: Uint8Array): Command | Rejection {
  return decodeCommandWith(bytes, (_, start, end) => bytes.subarray(start, end));
}

/**
 * A function that decodes one word (the name or an argument) from a range of the encoded command. `position` is 0 for the
 * command's name.
 */
type WordDecoder<Word> = (bytes: Uint8Array, start: number, end: number, position: number) => Word;

export function decodeCommandWith<Word>(bytes: Uint8Array, wordOf: WordDecoder<Word>): Command<Word> | Rejection {
  const reader = new Reader(bytes);
  const first = reader.byte();
  if (reader.failure === undefined && (first & 0x70) !== VERSION) reader.fail("bad-version", { version: first >> 4 });
  const notAfter = reader.varint();
  const stamp = (first & STAMP) === 0 ? undefined : stampOf(reader.varint());
  const session = (first & SESSION) === 0 ? undefined : readNumbering(reader, (first & ORDER) !== 0);
  if ((first & ORDER) !== 0 && session === undefined) reader.fail("non-canonical", { order: "without a session" });
  const user = (first & USER) === 0 ? "" : readName(reader);
  if ((first & USER) !== 0 && user === "") reader.fail("non-canonical", { user });
  const clientSignature = (first & CLIENT_SIGNATURE) === 0 ? undefined : reader.take(SIGNATURE_BYTES);
  const count = reader.count(WORDS_MAX, 1);
  if (count === 0) reader.fail("bad-number", { words: 0 });
  const words: Word[] = [];
  for (let index = 0; index < count && reader.failure === undefined; index++) {
    const length = reader.count(reader.remaining, 1);
    words.push(wordOf(bytes, reader.offset, reader.offset + length, index));
    reader.offset += length;
  }
  reader.end();
  return reader.failure ?? { words, notAfter, session, user, clientSignature, stamp };
}

function readNumbering(reader: Reader, isOrdered: boolean): Numbering {
  const id = readName(reader);
  const sequence = reader.varint();
  const acknowledgedUpTo = reader.varint();
  if (!isOrdered) return { id, sequence, acknowledgedUpTo };
  return { id, sequence, acknowledgedUpTo, order: { generation: reader.varint(), after: reader.varint() } };
}

const stampOf = (number: number): SignInStamp => ({
  usersRevision: Math.floor(number / 2),
  isConfirmed: number % 2 === 1,
});

/**
 * Returns the bytes that a client signs for a command: the encoded command without the signature, and without the sign-in `stamp`
 * that the server adds later.
 */
export function unsignedCommand({ notAfter, session, user, words }: Omit<Command, "clientSignature">): Uint8Array {
  return encodeCommand({ words, notAfter, session, user, clientSignature: undefined });
}

function readName(reader: Reader): string {
  const name = decodeUtf8(reader.sized(NAME_BYTES_MAX));
  if (name === undefined) reader.fail("non-canonical", { name: "not UTF-8" });
  return name ?? "";
}

function isNameTooLong(name: string): boolean {
  return 3 * name.length > NAME_BYTES_MAX && encodeUtf8(name).length > NAME_BYTES_MAX;
}

function isWhole(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}
