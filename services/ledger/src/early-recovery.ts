// Recovers the signers of transactions in another thread, while their block awaits its commit.
//
// The thread runs the same function as the main thread, and a result counts only for its exact input. If a result is missing or
// late, the main thread recovers the key. So no reply and no state depends on the thread.
import { availableParallelism } from "node:os";
import { isSea } from "node:sea";
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";
import { decodeTransaction, type RecoverKey, senderOf, unlessRefused } from "@quorate/evm";
import { type ByteString, byteString, bytesOf, word } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { bindingsPath, nativeRecover } from "./recover.ts";

/**
 * The minimum number of CPU cores for using a worker thread to recover the signers of transactions from their signatures. With
 * fewer, no core is free: the main thread, disk I/O and V8's own threads use up to three.
 */
const CORES_MIN = 4;
/**
 * The size of the largest transaction whose signer a worker thread recovers before the commit. To use the worker, the main thread
 * must decode and hash the transaction a second time. For larger transactions, that takes about as long as recovering the signer
 * itself.
 */
const TRANSACTION_BYTES_MAX = 1024;
/**
 * The maximum number of signatures for which the recovered public key is cached. The same number limits the signatures that were
 * sent to the worker thread and still wait for its answer.
 */
const INPUTS_MAX = 2048;
/**
 * The rate limit for transactions that a replica decodes in vain. A replica decodes a transaction before its commit, to recover
 * the signer early, but the transaction may then never run. This limit is needed because the members' rate limits do not count
 * such transactions.
 */
const UNUSED_PER_SECOND = 256;
/**
 * The number of signatures in one message to the worker thread. It is small, so that the main thread can use the first recovered
 * keys while the worker is still busy with later ones.
 */
const BATCH = 8;
const SEND = "eth.send";

/**
 * The source code of the worker thread. It is a string instead of a separate file, so that it is included however the program is
 * bundled.
 */
export const THREAD: string = `
const { path, port } = require("node:worker_threads").workerData;
const sea = require("node:sea");
// Only the main thread sees the files of the executable for servers, so this thread mounts the ones that it needs.
function mountAddon() {
  const files = require("node:vfs").create();
  for (const key of sea.getAssetKeys().filter((each) => /^node_modules.(secp256k1|node-gyp-build)./.test(each))) {
    files.mkdirSync(require("node:path").dirname("/" + key), { recursive: true });
    files.writeFileSync("/" + key, Buffer.from(sea.getRawAsset(key)));
  }
  return files.mount() + path.slice(path.indexOf("/node_modules/"));
}
const { ecdsaRecover } = require(sea.isSea() ? mountAddon() : path);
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

export const THREAD_FLAGS_IN_EXECUTABLE: readonly string[] = [
  "--experimental-vfs",
  "--disable-warning=ExperimentalWarning",
];

const inputOf = (...[hash, signature, parity]: Parameters<RecoverKey>): ByteString =>
  byteString(hash) + byteString(signature) + String.fromCharCode(parity);

export class EarlyRecovery {
  readonly #recoverHere: RecoverKey;
  /**
   * The recovered public keys, oldest first, keyed by the signed hash, the signature and its parity. A value is empty until the
   * worker thread has found the key.
   */
  readonly #keys = new Map<ByteString, ByteString>();
  /** The message port to the worker thread. The thread starts with the first transaction, and does not keep the process alive. */
  #port: MessagePort | undefined;
  #unanswered = 0;
  /**
   * The number of transactions that may still be decoded before their commit, to recover their signers early. It works as a token
   * bucket. Decoding a transaction takes one token, which is returned when the transaction runs. So only transactions that never
   * run use the tokens up.
   */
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

/**
 * Starts the worker thread, and returns its message port. If the thread cannot start or fails later, the signatures sent to it
 * get no answer. The caller stops sending once `INPUTS_MAX` signatures are unanswered.
 */
function startThread(): MessagePort {
  const { port1, port2: port } = new MessageChannel();
  const execArgv = isSea() ? [...THREAD_FLAGS_IN_EXECUTABLE] : [];
  unlessRefused(() =>
    new Worker(THREAD, { eval: true, execArgv, workerData: { path: bindingsPath(), port }, transferList: [port] })
      .on("error", () => undefined)
      .unref(),
  );
  return port1;
}

const native = nativeRecover();

/**
 * The object that recovers the signers of transactions in a worker thread, before their commit. It is undefined if the host has
 * too few cores, or if the native library for signatures is missing.
 */
export const earlyRecovery: EarlyRecovery | undefined =
  native !== undefined && availableParallelism() >= CORES_MIN ? new EarlyRecovery(native) : undefined;
