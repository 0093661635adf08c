// Verifies receipts with WebCrypto. It needs the genesis, and no connection.
import {
  type CryptoTask,
  firstEpoch,
  fromHex,
  type Genesis,
  genesisHash,
  ProofError,
  ReceiptVerifier,
  toHex,
  type Verification,
} from "@quorate/core";
import { fromBase64, toBase64 } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import { type Entry, readEntry } from "./entry.ts";

/** Further conditions that a receipt must meet. */
export interface VerifyOptions {
  /**
   * The oldest epoch whose signatures are accepted. Use it if the keys of earlier members may have been stolen since. A thief
   * could also use those keys to forge the epoch certificates that lead to this epoch. So you must first give `addEpochs` the
   * certificates up to this epoch, from a source that you trust. Default: 0.
   */
  readonly epochMin?: number;
}

/** An object that checks receipts against the genesis of a cluster, without a connection. `createVerifier` returns it. */
export interface Verifier {
  /** The newest epoch that this verifier has checked. */
  readonly epoch: number;
  /** The epoch certificates that lead from the genesis to `epoch`, in base64. */
  readonly epochs: readonly string[];
  /**
   * Verifies a receipt, and returns the entry that it proves. Throws a `QuorateError` with the code `UNPROVEN` if the receipt is
   * invalid.
   */
  verify(receipt: string, options?: VerifyOptions): Promise<Entry>;
  /**
   * Verifies and stores consecutive epoch certificates, such as those of `GET /v1/epochs`. `from` is the epoch that the first of
   * them ends. Default: 0.
   */
  addEpochs(epochs: readonly string[], from?: number): Promise<void>;
}

type Bytes = Uint8Array<ArrayBuffer>;

/**
 * Creates a verifier of receipts from the text of a cluster's `genesis.json`. Get that file from the operator of the cluster, not
 * from a replica.
 */
export async function createVerifier(genesis: string): Promise<Verifier> {
  const { first, hashed } = readGenesis(genesis);
  const verifier = new ReceiptVerifier(toHex(await sha256(hashed)), first);
  /**
   * The newest epoch that this verifier has reached from the genesis through the epoch certificates that were passed to
   * `addEpochs`. Certificates that came with a receipt do not count. The option `epochMin` of `verify` may not exceed this epoch.
   */
  let trusted = 0;
  return {
    get epoch() {
      return verifier.epoch.epoch;
    },
    get epochs() {
      return verifier.epochs.map(toBase64);
    },
    async verify(receipt, { epochMin = 0 } = {}) {
      if (epochMin > trusted)
        throw new QuorateError(
          "USAGE",
          `epochMin needs the epoch certificates up to epoch ${epochMin}; give them to addEpochs first`,
        );
      const { entry, epoch } = await run(verifier.verify(bytesOf(receipt)));
      if (epoch >= epochMin) return readEntry(entry, epoch);
      throw new QuorateError("UNPROVEN", `the receipt is of epoch ${epoch}, before ${epochMin}; get it again`);
    },
    async addEpochs(epochs, from = 0) {
      for (const [at, end] of epochs.entries()) await run(verifier.addEpoch(from + at, bytesOf(end)));
      if (from <= trusted) trusted = Math.max(trusted, from + epochs.length);
    },
  };
}

function readGenesis(text: string) {
  try {
    const json = JSON.parse(text) as { readonly members: readonly { readonly publicKey: string }[] };
    const members = json.members.map((member) => ({ ...member, publicKey: fromHex(member.publicKey) }));
    const genesis = { ...json, members } as unknown as Genesis;
    return { first: firstEpoch(genesis), hashed: genesisHash(genesis, { hash: (bytes) => bytes }) };
  } catch (cause) {
    throw new QuorateError("USAGE", "the genesis is invalid; pass the text of genesis.json", { cause });
  }
}

/** Decodes canonical base64, and throws for any other text. `atob` alone would also accept other spellings of the same bytes. */
export function bytesOf(base64: string): Uint8Array {
  const bytes = /^[A-Za-z0-9+/]*={0,2}$/.test(base64) && base64.length % 4 === 0 && fromBase64(base64);
  if (bytes !== false && toBase64(bytes) === base64) return bytes;
  throw new QuorateError("UNPROVEN", "the proof is not in base64");
}

async function run<Result>(steps: Verification<Result>): Promise<Result> {
  try {
    let step = steps.next();
    while (step.done !== true) step = steps.next(await perform(step.value));
    return step.value;
  } catch (error) {
    throw error instanceof ProofError ? new QuorateError("UNPROVEN", error.message) : error;
  }
}

async function perform(task: CryptoTask): Promise<Uint8Array | boolean> {
  if (task.kind === "hash") return await sha256(task.bytes);
  const { subtle } = globalThis.crypto;
  const key = await subtle.importKey("raw", task.key as Bytes, "Ed25519", false, ["verify"]);
  return await subtle.verify("Ed25519", key, task.signature as Bytes, task.bytes as Bytes);
}

export async function sha256(bytes: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(await globalThis.crypto.subtle.digest("SHA-256", bytes as Bytes));
}
