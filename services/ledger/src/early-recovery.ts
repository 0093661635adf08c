// Recovers the signers of transactions in another thread, while their block awaits its commit.
//
// The thread runs the same function as the main thread, and a result counts only for its exact input. If a result is missing or
// late, the main thread recovers the key. So no reply and no state depends on the thread.
import { availableParallelism } from "node:os";
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";
import { decodeTransaction, type RecoverKey, senderOf, unlessRefused } from "@quorate/evm";
import { type ByteString, byteString, bytesOf, word } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { bindingsPath, nativeRecover } from "./recover.ts";

/** The main thread, the disk and V8's own threads use up to three cores. */
const CORES_MIN = 4;
/** The main thread decodes and hashes a transaction twice. For larger ones, that takes about as long as the recovery. */
const TRANSACTION_BYTES_MAX = 1024;
/** Inputs that are kept, and inputs that the thread has not answered. */
const INPUTS_MAX = 2048;
/** No rate limit counts transactions that never run. So only so many of them are decoded in a second. */
const UNUSED_PER_SECOND = 256;
/** The commit can use the first results while the thread works on later ones. */
const BATCH = 8;
const SEND = "eth.send";

/** It is text, so that each bundle contains it. */
const THREAD = `
const { path, port } = require("node:worker_threads").workerData;
const { ecdsaRecover } = require(path);
function keyOf(input) {
  const bytes = Buffer.from(input, "latin1");
  try {
    return Buffer.from(ecdsaRecover(bytes.subarray(32, 96), bytes[96], bytes.subarray(0, 32), false)).toString("latin1");
  } catch {
    return "";
  }
}
port.on("message", (inputs) => port.postMessage(inputs.map((input) => [input, keyOf(input)])));
`;

const inputOf = (...[hash, signature, parity]: Parameters<RecoverKey>): ByteString =>
  byteString(hash) + byteString(signature) + String.fromCharCode(parity);

export class EarlyRecovery {
  readonly #recoverHere: RecoverKey;
  /** By input, oldest first. Empty until the thread has found a key. */
  readonly #keys = new Map<ByteString, ByteString>();
  /** The thread starts with the first transaction, and does not keep the process alive. */
  #port: MessagePort | undefined;
  #unanswered = 0;
  /** Transactions that may be decoded now. Each one that runs gives its credit back. */
  #credit = UNUSED_PER_SECOND;
  #creditAt = 0;

  constructor(recoverHere: RecoverKey) {
    this.#recoverHere = recoverHere;
  }

  /** Begins to recover the signers of the transactions among these commands. */
  expect(commands: readonly Words[]): void {
    const now = performance.now();
    this.#credit = Math.min(INPUTS_MAX, this.#credit + ((now - this.#creditAt) * UNUSED_PER_SECOND) / 1000);
    this.#creditAt = now;
    this.#receive();
    const inputs: ByteString[] = [];
    const collect: RecoverKey = (...given) => void inputs.push(inputOf(...given));
    for (const [name, raw] of commands) {
      if (this.#credit < 1 || this.#unanswered + inputs.length >= INPUTS_MAX) break;
      if (raw === undefined || raw.length > TRANSACTION_BYTES_MAX) continue;
      if (name!.length !== SEND.length || word(byteString(name!)) !== SEND) continue;
      this.#credit--;
      const transaction = decodeTransaction(raw);
      if (typeof transaction !== "string") senderOf(transaction, collect);
    }
    for (const input of inputs) this.#keys.set(input, "");
    for (const input of this.#keys.keys()) {
      if (this.#keys.size <= INPUTS_MAX) break;
      this.#keys.delete(input);
    }
    this.#unanswered += inputs.length;
    for (let at = 0; at < inputs.length; at += BATCH)
      (this.#port ??= startThread()).postMessage(inputs.slice(at, at + BATCH));
  }

  readonly recover: RecoverKey = (hash, signature, parity) => {
    const input = inputOf(hash, signature, parity);
    if (this.#keys.get(input) === "") this.#receive();
    const key = this.#keys.get(input);
    if (this.#keys.delete(input)) this.#credit++;
    return key ? bytesOf(key) : this.#recoverHere(hash, signature, parity);
  };

  #receive(): void {
    while (this.#unanswered > 0) {
      const results: readonly [input: ByteString, key: ByteString][] | undefined = receiveMessageOnPort(
        this.#port!,
      )?.message;
      if (results === undefined) return;
      this.#unanswered -= results.length;
      for (const [input, key] of results) if (this.#keys.has(input)) this.#keys.set(input, key);
    }
  }
}

/** If the thread cannot start or fails, its inputs stay unanswered. At `INPUTS_MAX`, no further ones are made. */
function startThread(): MessagePort {
  const { port1, port2: port } = new MessageChannel();
  unlessRefused(() =>
    new Worker(THREAD, { eval: true, execArgv: [], workerData: { path: bindingsPath(), port }, transferList: [port] })
      .on("error", () => undefined)
      .unref(),
  );
  return port1;
}

const native = nativeRecover();

/** Of this process; undefined without spare cores, or without the native library. */
export const earlyRecovery: EarlyRecovery | undefined =
  native !== undefined && availableParallelism() >= CORES_MIN ? new EarlyRecovery(native) : undefined;
