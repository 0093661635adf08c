// An inquiry is one request and one answer, both JSON, on a short connection to the port for peers. Any key may send one if it
// knows the hash of the genesis. The key of the answering side is not checked, so an answer must prove itself.
//
// Replicas with the join secret need no genesis: both sides prove the secret instead, and then trust each other.
import { connect } from "node:net";
import type { TLSSocket } from "node:tls";
import { parseUntrustedJson } from "@quorate/machine";
import { type Address, checkNode, printAddress } from "@quorate/server";
import type { Refusal } from "./facts.ts";
import { decodeAnswer, encodeInquiryHello, encodeSecretHello, HELLO_BYTES_MAX } from "./hello.ts";
import type { JoinSecret } from "./join-secret.ts";
import type { TlsIdentity } from "./tls-identity.ts";
import { Wire } from "./wire.ts";

/**
 * The maximum size of the request, and of the answer, in an inquiry. An inquiry is a single request to a replica without a link.
 */
export const INQUIRY_BYTES_MAX: number = 256 * 1024;
/**
 * For the rate limit, a request counts as one additional inquiry for each this many bytes of its size, because parsing a large
 * request takes time.
 */
export const INQUIRY_UNIT_BYTES: number = 16 * 1024;
/**
 * The maximum size of an answer from a replica that has proved that it knows the cluster's join secret. Such an answer can
 * contain a genesis, and the largest genesis fits.
 */
const SECRET_ANSWER_BYTES_MAX = 64 * 1024 * 1024;

export class InquiryError extends Error {
  override readonly name: string = "InquiryError";
  readonly code: "inquiry-failed" = "inquiry-failed";
  /** The reason that the other side gave, if it refused the connection. */
  refusal: Refusal | undefined;
}

export interface InquiryOptions {
  readonly address: Address;
  readonly genesisHash: Uint8Array;
  /**
   * The cluster's join secret. If it is set, each side of the connection must prove that it knows this secret, and `genesisHash`
   * is not used.
   */
  readonly secret?: JoinSecret;
  readonly identity: TlsIdentity;
  readonly withinMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Sends one request to a replica's port for peers, and resolves with the answer. Rejects with an `InquiryError` if there is no
 * valid answer.
 */
export async function inquire(options: InquiryOptions, request: unknown): Promise<unknown> {
  const { address, genesisHash, identity, secret, signal, withinMs } = options;
  await checkNode();
  return await new Promise((resolve, reject) => {
    const raw = connect({ host: address.host, port: address.port, noDelay: true });
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", cancel);
      raw.destroy();
    };
    const fail = (detail: string, refusal?: Refusal): void => {
      end();
      reject(Object.assign(new InquiryError(`no answer from ${printAddress(address)}: ${detail}`), { refusal }));
    };
    const failed = (error: NodeJS.ErrnoException): void => fail(error.code ?? error.message);
    const cancel = (): void => fail("the request was cancelled");
    const timer = setTimeout(() => fail(`${withinMs} ms have passed`), withinMs);
    const greeted = (wire: Wire, socket: TLSSocket, hello: Uint8Array): void => {
      const answer = decodeAnswer(hello, { clusterId: "", genesisHash });
      if (typeof answer === "string") fail(`its hello is invalid (${answer})`);
      else if ("refused" in answer) fail(`it refused the connection (${answer.refused})`, answer.refused);
      else if (secret?.isProof("proof" in answer ? answer.proof : undefined, socket, "answers") === false)
        fail("it has not proved the join secret", "wrong-secret");
      else wire.frameBytesMax = secret === undefined ? INQUIRY_BYTES_MAX : SECRET_ANSWER_BYTES_MAX;
      wire.owner.frame = (bytes) => {
        end();
        resolve(decodeJson(bytes));
      };
    };
    raw.on("error", failed);
    raw.on("close", () => fail("it closed the connection"));
    raw.once("connect", () => {
      const socket = identity.connect(raw);
      socket.on("error", failed);
      socket.once("secureConnect", () => {
        const wire: Wire = new Wire(raw, socket, HELLO_BYTES_MAX, {
          frame: (hello) => greeted(wire, socket, hello),
          ended: (_, detail) => fail(detail),
          drained: () => {},
        });
        wire.send(secret ? encodeSecretHello(secret.proof(socket, "asks")) : encodeInquiryHello(genesisHash));
        wire.send(encodeJson(request));
        wire.flush();
      });
    });
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted === true) cancel();
  });
}

export function encodeJson(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value ?? null));
}

/** Parses bytes as JSON. Returns undefined if they are not valid JSON. */
export function decodeJson(bytes: Uint8Array): unknown {
  try {
    return parseUntrustedJson(new TextDecoder().decode(bytes));
  } catch {
    return undefined;
  }
}

/** Limits how many inquiries (single requests that arrive without a link) a replica accepts in each second. */
export class InquiryRate {
  readonly #max: number;
  readonly #counts = new Map<string, number>();
  #total = 0;
  #since = Number.NEGATIVE_INFINITY;

  /** Creates the rate limit. `max` is the number of inquiries that one address may send per second. */
  constructor(max: number) {
    this.#max = max;
  }

  allows(host: string, units = 1): boolean {
    const now = performance.now();
    if (now - this.#since >= 1_000) {
      this.#since = now;
      this.#total = 0;
      this.#counts.clear();
    }
    const count = (this.#counts.get(host) ?? 0) + units;
    if (count > this.#max || this.#total + units > 5 * this.#max) return false;
    this.#counts.set(host, count);
    this.#total += units;
    return true;
  }
}
