// Runs commands with a receipt. The result comes from the verified receipt, never from the answer of a replica.
import { decodeReceipt, encodeReceipt, equalBytes, toHex } from "@quorate/core";
import type { Problem, ReceiptReport } from "../base/api.ts";
import { Deadline } from "../base/clock.ts";
import { type Command, type Sender, toBase64, toBytes, write } from "../base/command.ts";
import { QuorateError, RejectedError } from "../base/errors.ts";
import type { Log } from "../base/log.ts";
import { errorIn, integer, tuple } from "../base/reply.ts";
import type { Http } from "../request/http.ts";
import type { Replica } from "../request/replicas.ts";
import type { Entry } from "./entry.ts";
import { bytesOf, type Verifier } from "./verifier.ts";

/** The connection and the settings that a client shares with the functions that get receipts from the replicas. */
interface Shared {
  readonly http: Http;
  readonly user: string | undefined;
  readonly log: Log;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** A verified receipt, and the entry that it proves. */
export interface Proven {
  readonly entry: Entry;
  /** The receipt in base64. It is self-contained, so a new verifier accepts it without a connection. */
  readonly receipt: string;
}

/** The error for a command that has failed, with the receipt that proves the failure. */
export class ProvenRejection extends RejectedError {
  override readonly name: string = "ProvenRejection";
  readonly proven: Proven;

  constructor(code: string, message: string, proven: Proven) {
    super(code, message);
    this.proven = proven;
  }
}

/** The functions that run commands with receipts, which prove a command to a third party. `receiptsOf` returns them. */
export interface Receipts {
  /**
   * Runs a command once, and verifies its receipt. If no replica supplies a valid one in time, it throws a `QuorateError` with the
   * code `UNPROVEN`: the command may have been applied then.
   */
  run<R>(command: Command<R>): Promise<Proven & { readonly value: R }>;
  /** Gets and verifies the receipt with this number. */
  get(number: number): Promise<Proven>;
}

/**
 * Returns the functions that run commands with a verified receipt through a client.
 *
 * @example
 * const receipts = receiptsOf(client, await createVerifier(genesis));
 * const { value, receipt } = await receipts.run(cmd.incr("orders"));
 */
export function receiptsOf(client: Sender, verifier: Verifier): Receipts {
  const { shared } = client as { readonly shared?: Shared };
  if (shared === undefined) throw new QuorateError("USAGE", "receiptsOf needs a client of connect() or of with()");
  return {
    get: (number) => fetchReceipt(shared, verifier, number, () => true),
    async run(command) {
      const tag = toHex(globalThis.crypto.getRandomValues(new Uint8Array(16)));
      const number = await client.run(
        write((reply) => integer(tuple(reply, 2)[0]!), "RECEIPT.RUN", tag, ...command.words),
      );
      const isMeant = (entry: Entry) => entry.tag === tag && isOf(entry, command) && isBy(entry, shared.user);
      const proven = await fetchReceipt(shared, verifier, number, isMeant);
      const error = errorIn(proven.entry.reply);
      if (error !== undefined) throw new ProvenRejection(error.code, `${error.code} ${error.message}`, proven);
      return { ...proven, value: command.decode(proven.entry.reply) };
    },
  };
}

function isOf({ database, words }: Entry, command: Command): boolean {
  const isEqual = words.every((word, at) => equalBytes(toBytes(word), toBytes(command.words[at] ?? "")));
  return isEqual && words.length === command.words.length && database === 0;
}

/**
 * Whether the command in a receipt ran as the expected user. This is checked because a reply depends on the user's permissions,
 * and a Byzantine replica could have run the command as another user that it may act for.
 */
const isBy = ({ user }: Entry, meant: string | undefined): boolean => user === "" || !meant || user === meant;

/**
 * Asks the replicas in turn for a receipt, until one supplies a valid receipt or the timeout passes. A replica is asked again
 * only if it has not answered, or has answered with a server error (5xx).
 */
async function fetchReceipt(
  { http, log, signal, timeoutMs }: Shared,
  verifier: Verifier,
  number: number,
  isMeant: (entry: Entry) => boolean,
): Promise<Proven> {
  const deadline = new Deadline(timeoutMs, signal);
  const { replicas } = http;
  const reasons = new Map<string, string>();
  const done = new Set<Replica>();
  while (!deadline.isOver && replicas.all.some((replica) => !done.has(replica))) {
    for (const replica of new Set([...replicas.ready(), ...replicas.all])) {
      if (done.has(replica) || deadline.isOver) continue;
      const { epoch } = verifier;
      const exchange = await http.request(
        replica,
        { method: "GET", path: `/v1/receipts/${number}?from=${epoch}` },
        deadline,
      );
      const { detail, receipt } = ((exchange.kind === "response" && exchange.body) || {}) as Partial<
        Problem & ReceiptReport
      >;
      const refusal = typeof detail === "string" ? detail : "the answer has no receipt";
      reasons.set(replica.url, exchange.kind === "response" ? refusal : exchange.reason);
      if (exchange.kind === "response" && exchange.status < 500) done.add(replica);
      if (typeof receipt !== "string") continue;
      try {
        const entry = await verifier.verify(receipt);
        const isOld = entry.epoch < epoch;
        if (!isOld && entry.number === number && isMeant(entry))
          return { entry, receipt: completed(receipt, verifier) };
        reasons.set(replica.url, `the receipt is of ${isOld ? `an epoch before ${epoch}` : "another command"}`);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        reasons.set(replica.url, error.message);
      }
      log({ kind: "contradicted", url: replica.url, claim: `receipt ${number} is valid` });
    }
    await replicas.pause(deadline);
  }
  const why = [...reasons].map(([url, reason]) => `${url}: ${reason}`).join("; ");
  throw new QuorateError("UNPROVEN", `no replica has proven receipt ${number} (${why})`);
}

/**
 * Takes a receipt in base64 that the replica has sent without epoch certificates, and adds the certificates from `verifier`. The
 * returned receipt can be verified on its own.
 */
function completed(text: string, verifier: Verifier): string {
  const receipt = decodeReceipt(bytesOf(text))!;
  return toBase64(encodeReceipt({ ...receipt, epochs: verifier.epochs.slice(0, receipt.epoch).map(bytesOf) }));
}
