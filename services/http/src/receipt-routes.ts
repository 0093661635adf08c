// `/v1/receipts` and `/v1/epochs`: the proofs that a client checks with the genesis alone.
import type { EpochsReport, ReceiptReport } from "@quorate/client/api";
import { encodeReceipt, toHex } from "@quorate/core";
import { bytesOf } from "@quorate/machine";
import type { Exchange } from "./exchange.ts";
import { problem } from "./problem.ts";
import { commandWords, runCommand } from "./run-commands.ts";

/**
 * The maximum number of epoch certificates in one response of `GET /v1/epochs`. It is small because this route needs no sign-in,
 * so any client can make the replica send such responses.
 */
const EPOCHS_MAX = 64;

export async function getReceipt(exchange: Exchange): Promise<void> {
  const { replica } = exchange.server;
  const number = exchange.paramText("number");
  const fromEpoch = exchange.queryWhole("from", 0) ?? 0;
  if (replica.role === "observer") throw problem("ERR", `${replica.name} is an observer; ask a member for the receipt`);
  const { reply } = await runCommand(exchange, { words: commandWords("RECEIPT.ENTRY", number), options: {} });
  if (reply.kind !== "bulk")
    throw problem("NOTFOUND", `there is no receipt ${number}; the cluster keeps only the newest ones`);
  const proof = await replica.prove(Number(number), fromEpoch);
  if (proof === undefined)
    throw problem("NOQUORUM", `no quorum has signed receipt ${number} in time; try again, or ask another member`);
  // All requests that have waited for the same signatures continue together.
  if (!exchange.client.hasTime()) await exchange.nextTurn();
  const receipt = encodeReceipt({ ...proof, entry: bytesOf(reply.value) }).toBase64();
  exchange.sendJson(200, { receipt } satisfies ReceiptReport);
}

export function getEpochs(exchange: Exchange): void {
  const { replica } = exchange.server;
  const epochs = replica.certificatesFrom(exchange.queryWhole("from", 0) ?? 0).slice(0, EPOCHS_MAX);
  exchange.sendJson(200, {
    epoch: replica.epoch.epoch,
    epochs: epochs.map((epoch) => epoch.toBase64()),
    genesis: toHex(replica.genesisHash),
    logTime: Math.floor(replica.now()),
  } satisfies EpochsReport);
}
