// The End certificates that a new replica has before its first link. Old keys can sign another chain from the genesis, and the
// replica would take the chain that reaches it first. So its token names the true one.
import { setTimeout } from "node:timers/promises";
import { decodeEnd, equalBytes, firstEpoch, type Genesis, isEndOf, toHex } from "@quorate/core";
import { hashOfEnds, type JoinToken } from "@quorate/server";
import { verifySignature } from "../crypto/node-crypto.ts";
import { isData, makeDurably } from "../disk/log/data-directory.ts";
import { EndFile } from "../disk/log/end-file.ts";
import { nodeFiles } from "../disk/log/node-files.ts";
import { InquiryError } from "../transport/inquiry.ts";
import { DEFAULT_TRANSPORT_TUNING } from "../transport/tuning.ts";
import { endsMessage } from "./exchange-ends.ts";
import { ask, type JoinOptions } from "./join.ts";

/** Stays below the member's limit for inquiries. */
const PAUSE_MS = 2000 / DEFAULT_TRANSPORT_TUNING.inquiriesMax;

/** Rejects with an `InquiryError`, also if the certificates are not those of the token. */
export async function fetchEnds(
  options: JoinOptions,
  genesis: Genesis,
  token: Pick<JoinToken, "endsHash" | "epoch">,
): Promise<readonly Uint8Array[]> {
  const ends: Uint8Array[] = [];
  const refusal = () => new InquiryError("the member lacks the epochs of the token, or has sent false ones");
  for (let epoch = firstEpoch(genesis); ends.length < token.epoch; ) {
    if (ends.length > 0) await setTimeout(PAUSE_MS);
    const answer = await ask(options, { kind: "ends", epoch: ends.length, ends: [] }, endsMessage);
    if (answer.ends.length === 0) throw refusal();
    for (const text of answer.ends.slice(0, token.epoch - ends.length)) {
      const bytes = Uint8Array.from(Buffer.from(text, "base64"));
      const end = decodeEnd(bytes);
      if (end === undefined || !isEndOf(toHex(options.genesisHash), epoch, end, verifySignature)) throw refusal();
      ends.push(bytes);
      epoch = end.next;
    }
  }
  if (!equalBytes(hashOfEnds(ends), token.endsHash)) throw refusal();
  return ends;
}

/** Leaves a directory alone that a replica has used: it may be that of another one. */
export async function keepEnds(directory: string, genesisHash: Uint8Array, ends: readonly Uint8Array[]): Promise<void> {
  await makeDurably(nodeFiles, directory);
  if ((await nodeFiles.list(directory)).some(isData)) return;
  const file = await EndFile.open(nodeFiles, directory, genesisHash);
  try {
    for (const end of ends.slice(file.found.length)) file.append(end);
  } finally {
    file.close();
  }
}
