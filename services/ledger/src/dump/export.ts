// Writes the blocks, the receipts and the state of a running ledger as lines of JSON.
import { appendFileSync, closeSync, mkdirSync, openSync } from "node:fs";
import { join } from "node:path";
import type { Hex } from "@quorate/evm";
import type { Chain } from "../bridge/chain.ts";
import { quantity } from "../module/encoding.ts";
import type { StatePage } from "../module/state-pages.ts";
import { Dump, type Progress } from "./dump.ts";

const BLOCKS_AT_ONCE = 8;
const ADDRESSES = 2 ** 160;

type Source = Pick<Chain, "request">;
type Write = (text: string) => void;

/** Creates a file, and lets `fill` write its content. Fails instead of overwriting an existing file. */
async function inFile(path: string, fill: (write: Write) => Promise<void>): Promise<void> {
  const file = openSync(path, "wx");
  try {
    await fill((text) => appendFileSync(file, text));
  } finally {
    closeSync(file);
  }
}

const linesOf = (values: readonly unknown[]): string => values.map((value) => `${JSON.stringify(value)}\n`).join("");

/** Writes the state after a block, with one line for each account, as in `geth dump`. */
async function writeState(source: Source, block: number, write: Write, progress: Progress): Promise<void> {
  let end = "";
  let comma = "";
  for (let page: StatePage | undefined; page?.next !== null;) {
    page = (await source.request("quorate_getState", quantity(block), page?.next)) as StatePage;
    let text = "";
    for (const { address, nonce, balance = "0x0", code, storage } of page.accounts) {
      if (nonce !== undefined) {
        text += `${end}{"address":"${address}","nonce":${BigInt(nonce)},"balance":"${BigInt(balance)}","code":"${code}","storage":{`;
        [end, comma] = ["}}\n", ""];
      }
      const slots = JSON.stringify(storage).slice(1, -1);
      if (slots !== "") [text, comma] = [text + comma + slots, ","];
      progress("state", Number(address), ADDRESSES);
    }
    write(text);
  }
  write(end);
}

/**
 * Exports the blocks and receipts from `from` to `to`, and the state after block `to`, into a folder. Returns the state's root
 * and its numbers of accounts and slots.
 */
export async function exportLedger(
  source: Source,
  folder: string,
  { from, to }: { readonly from: number; readonly to: number },
  progress: Progress,
): Promise<{ readonly stateRoot: Hex; readonly accounts: number; readonly slots: number }> {
  mkdirSync(folder, { recursive: true });
  const state = join(folder, "state.jsonl");
  await inFile(state, (write) => writeState(source, to, write, progress));
  for (const [name, method, ...options] of [
    ["blocks", "eth_getBlockByNumber", true],
    ["receipts", "eth_getBlockReceipts"],
  ] as const)
    await inFile(join(folder, `${name}.jsonl`), async (write) => {
      for (let first = from; first <= to; first += BLOCKS_AT_ONCE) {
        const numbers = Array.from({ length: Math.min(BLOCKS_AT_ONCE, to + 1 - first) }, (_, at) => first + at);
        const results = await Promise.all(
          numbers.map((number) => source.request(method, quantity(number), ...options)),
        );
        if (results.includes(null))
          throw new Error(`the ledger no longer has block ${first}; give a later one with --from`);
        for (const result of results) write(linesOf([result].flat()));
        progress(name, first + numbers.length - from, to + 1 - from);
      }
    });
  const dump = new Dump(state, progress);
  dump.close();
  // The root comes last, so an export that has ended early has no root.
  appendFileSync(state, linesOf([{ root: dump.stateRoot }]));
  return { stateRoot: dump.stateRoot, accounts: dump.counts.accounts, slots: dump.counts.slots };
}
