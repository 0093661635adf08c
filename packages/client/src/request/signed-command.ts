// Signs the commands of a session, so that a Byzantine replica can neither change a command nor replace it by another.
// The signature covers the command as the log encodes it (version 1). A test compares the encoding with the core's codec.
import type { CommandRequest } from "../base/api.ts";
import { type Command, toBase64, toBytes, toJsonWord, type Word } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import type { CommandId, Signer } from "./session.ts";

type Key = Parameters<typeof globalThis.crypto.subtle.sign>[1];

const VERSION = 0x10;
const HAS_SESSION = 1;
const HAS_USER = 2;

export async function createSigner(): Promise<Signer> {
  const { subtle } = globalThis.crypto;
  try {
    const keys = (await subtle.generateKey("Ed25519", false, ["sign", "verify"])) as Record<
      `${"public" | "private"}Key`,
      Key
    >;
    const publicKey = new Uint8Array(await subtle.exportKey("raw", keys.publicKey));
    return {
      publicKey,
      sign: async (message) =>
        new Uint8Array(await subtle.sign("Ed25519", keys.privateKey, message as Uint8Array<ArrayBuffer>)),
    };
  } catch (error) {
    throw new QuorateError(
      "NOTSUPPORTED",
      "writes to a Byzantine-tolerant cluster need Ed25519 signatures, which this platform lacks: " +
        "use a newer browser in a secure context, or Node.js 26 or newer",
      { cause: error },
    );
  }
}

export interface SignedFields {
  readonly words: readonly Word[];
  readonly notAfter: number;
  readonly session: string | undefined;
  readonly seq: number;
  readonly ack: number;
  readonly user: string;
}

export async function signedRequest(
  { words }: Command,
  { session, seq }: CommandId,
  { notAfter, user }: Pick<SignedFields, "notAfter" | "user">,
): Promise<CommandRequest> {
  const ack = Math.min(session.acknowledged, seq - 1);
  const message = signedBytes({ words, notAfter, session: session.id, seq, ack, user });
  const signature = toBase64(await session.signer!.sign(message));
  return { words: words.map(toJsonWord), session: session.id, seq, ack, notAfter, signature };
}

export function signedBytes({ words, notAfter, session, seq, ack, user }: SignedFields): Uint8Array {
  const bytes: number[] = [VERSION | (session === undefined ? 0 : HAS_SESSION) | (user === "" ? 0 : HAS_USER)];
  const varint = (value: number): void => {
    for (; value >= 0x80; value = Math.floor(value / 0x80)) bytes.push((value % 0x80) | 0x80);
    bytes.push(value);
  };
  const sized = (word: Word): void => {
    const content = toBytes(word);
    varint(content.length);
    for (const byte of content) bytes.push(byte);
  };
  varint(notAfter);
  if (session !== undefined) {
    sized(session);
    varint(seq);
    varint(ack);
  }
  if (user !== "") sized(user);
  varint(words.length);
  for (const word of words) sized(word);
  return Uint8Array.from(bytes);
}
