// The methods of JSON-RPC that the server implements. `ETH.QUERY` answers all others. Each method returns JSON text.
import type { RouteHost } from "@quorate/server";
import type { CertificateCollector } from "../stake/certify.ts";
import type { Caller } from "./caller.ts";
import { Cursor, type Interest } from "./cursor.ts";
import type { Filters } from "./filters.ts";
import { countValues } from "./json-memory.ts";
import type { NewBlocks } from "./new-blocks.ts";
import { INVALID_PARAMETERS, METHOD_NOT_FOUND, RECEIPT_TIMEOUT, RpcError, SERVER_ERROR } from "./rpc-error.ts";
import type { Subscriptions } from "./subscriptions.ts";

const RECEIPT_WAIT_MS = 20_000;
/** The maximum size of a log filter in JSON. It is limited because a filter stays in memory. */
const FILTER_BYTES_MAX = 16 * 1024;
/** The maximum number of values in a log filter. Fewer addresses or topics fit into `FILTER_BYTES_MAX`. */
const FILTER_VALUES_MAX = 400;

export interface MethodContext {
  readonly host: RouteHost;
  readonly caller: Caller;
  readonly blocks: NewBlocks;
  readonly filters: Filters;
  readonly certificates: CertificateCollector;
  /** The subscriptions of the client's WebSocket, or undefined if the client uses HTTP. */
  readonly subscriptions: Subscriptions | undefined;
  /** Increments the metric for submitted transactions. `status` is the status that `ETH.SEND` has returned, or `rejected`. */
  count(status: string): void;
}

/**
 * The implementation of a JSON-RPC method in the server. The function's `length` determines how many parameters a request may
 * have. So the function must declare each parameter that it supports, and without a default value.
 */
type Method = (context: MethodContext, ...parameters: readonly unknown[]) => Promise<string> | string;

/**
 * A function that queues a read behind the earlier reads of the same client, and counts the size of its result against the memory
 * limits.
 */
export type InTurn = (read: () => Promise<string> | string) => Promise<string>;

type Send = (context: MethodContext, inTurn: InTurn, ...parameters: readonly unknown[]) => Promise<string>;

const json = JSON.stringify;

/** The methods that send a transaction, by name. Unlike reads, they run concurrently with the other requests of a client. */
export const SENDS: ReadonlyMap<string, Send> = new Map<string, Send>([
  ["eth_sendRawTransaction", async (context, _, raw) => json(await send(context, raw))],
  ["eth_sendRawTransactionSync", sendAndWait],
]);

export const OTHERS: ReadonlyMap<string, Method> = new Map(
  Object.entries<Method>({
    web3_clientVersion: ({ host }) => json(`Quorate/v${host.replica.status().version}`),
    net_listening: (_) => "true",
    eth_syncing: (_) => "false",
    eth_accounts: (_) => "[]",
    eth_newFilter: async ({ caller, filters }, filter) =>
      json(filters.add(await Cursor.open(caller, logsOf(filter)), caller.user)),
    eth_newBlockFilter: async ({ caller, filters }) =>
      json(filters.add(await Cursor.open(caller, { kind: "headers" }), caller.user)),
    eth_newPendingTransactionFilter: async ({ caller, filters }, isFull) =>
      json(filters.add(await Cursor.open(caller, interestIn("newPendingTransactions", isFull)), caller.user)),
    eth_uninstallFilter: ({ filters }, id) => json(filters.remove(id)),
    async eth_getFilterChanges({ caller, filters }, id) {
      const cursor = filters.use(id);
      const changes = await cursor.advance(caller, Number(JSON.parse(await caller.query("eth_blockNumber", []))));
      return json(
        cursor.interest.kind === "headers" ? changes.map((header) => (header as { hash: string }).hash) : changes,
      );
    },
    eth_getFilterLogs({ caller, filters }, id) {
      const { interest } = filters.use(id);
      if (interest.kind !== "logs") throw new RpcError(SERVER_ERROR, "filter not found");
      return caller.query("eth_getLogs", [interest.filter]);
    },
    async eth_subscribe({ caller, subscriptions }, kind, filter) {
      if (subscriptions === undefined)
        throw new RpcError(METHOD_NOT_FOUND, "notifications not supported; use a WebSocket");
      return json(subscriptions.add(await Cursor.open(caller, interestIn(kind, filter))));
    },
    quorate_getCertificate: async ({ caller, certificates }, block) =>
      json(await certificates.certificate(caller, block)),
    quorate_getReceiptProof: async ({ caller, certificates }, hash, fromTerm) =>
      json(await certificates.receiptProof(caller, hash, fromTerm)),
    eth_unsubscribe: ({ subscriptions }, id) => json(subscriptions?.remove(id) ?? false),
  }),
);

/**
 * Parses the kind and the option of a subscription. For `newPendingTransactions`, clients get the transaction hashes of new
 * blocks, because no transaction is pending for long.
 */
function interestIn(kind: unknown, option: unknown): Interest {
  if (kind === "logs") return logsOf(option ?? {});
  if (kind !== "newHeads" && kind !== "newPendingTransactions")
    throw new RpcError(INVALID_PARAMETERS, "subscribe to newHeads, logs or newPendingTransactions");
  if ((option ?? false) !== false) throw new RpcError(INVALID_PARAMETERS, `options of ${kind} are not supported`);
  return { kind: kind === "newHeads" ? "headers" : "transactions" };
}

function logsOf(filter: unknown): Interest {
  const text = json(filter);
  if (
    typeof filter !== "object" ||
    filter === null ||
    text.length > FILTER_BYTES_MAX ||
    countValues(text) > FILTER_VALUES_MAX
  )
    throw new RpcError(
      INVALID_PARAMETERS,
      `invalid argument: the filter must be an object of at most ${FILTER_BYTES_MAX} bytes and ${FILTER_VALUES_MAX} values`,
    );
  return { kind: "logs", filter: filter as Record<string, unknown> };
}

async function send({ caller, count }: MethodContext, raw: unknown): Promise<string> {
  if (typeof raw !== "string" || raw.length % 2 !== 0 || !/^0x[\da-f]*$/i.test(raw))
    throw new RpcError(INVALID_PARAMETERS, "invalid argument: the transaction must be bytes in hexadecimal, with 0x");
  try {
    const { hash, status } = await caller.send(Buffer.from(raw.slice(2), "hex"));
    count(status);
    return hash;
  } catch (error) {
    count("rejected");
    throw error;
  }
}

async function sendAndWait(context: MethodContext, inTurn: InTurn, raw: unknown, timeout: unknown): Promise<string> {
  const waitMs = Math.min(Number(timeout) || RECEIPT_WAIT_MS, RECEIPT_WAIT_MS);
  const endsAt = performance.now() + waitMs;
  const hash = await send(context, raw);
  const { blocks, caller } = context;
  for (let seen: number | undefined; ;) {
    const receipt = await inTurn(() => caller.queryLocally("eth_getTransactionReceipt", [hash]));
    if (receipt !== "null") return receipt;
    const leftMs = endsAt - performance.now();
    if (leftMs <= 0)
      throw new RpcError(
        RECEIPT_TIMEOUT,
        `the transaction has not run within ${waitMs} ms; send the earlier nonces`,
        hash,
      );
    // A block may have arrived during the query.
    const { number } = blocks;
    // The wait ends with the connection, because nothing counts the memory of a closed client's request.
    if (number === seen) await blocks.next(leftMs, caller.closing);
    seen = number;
  }
}
