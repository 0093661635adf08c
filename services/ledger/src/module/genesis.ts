// The records before the first block. They stay in memory, so an unused ledger writes nothing.
import { type Address, toHex } from "@quorate/evm";
import { type ByteString, bytesOf, sized, u48 } from "@quorate/machine";
import { packAccount } from "./accounts.ts";
import { packBlock, packHead } from "./blocks.ts";
import { hashOf, packHex, packNumber } from "./encoding.ts";
import { blockAfter, makeBlock } from "./header.ts";
import { accountKey, blockKey, blockNumberKey, codeKey, HEAD, NEXT_LINK, recentHashKey, slotKey } from "./ledger.ts";
import type { LedgerSettings } from "./settings.ts";

const NO_HASH = "\0".repeat(32);

export function initialRecords(settings: LedgerSettings): ReadonlyMap<ByteString, ByteString> {
  const records = new Map<ByteString, ByteString>();
  for (const [name, { balance, nonce, code = "0x", storage = {} }] of Object.entries(settings.allocations)) {
    const address = name as Address;
    const codeHash = code === "0x" ? undefined : toHex(bytesOf(hashOf(packHex(code))));
    if (codeHash !== undefined) records.set(codeKey(codeHash), packHex(code));
    records.set(
      accountKey(address),
      packAccount({ nonce: nonce ?? (codeHash === undefined ? 0n : 1n), balance, codeHash }),
    );
    for (const [slot, value] of Object.entries(storage)) records.set(slotKey(address, BigInt(slot)), packNumber(value));
  }
  const { firstBlock, importHash } = settings;
  if (importHash !== undefined) records.set(NEXT_LINK, packHex(importHash));
  const writes = [...records.keys()].sort().map((key) => sized(key) + sized(records.get(key)!));
  const stateRoot = hashOf(u48(settings.chainId) + writes.join(""));
  const block = makeBlock(
    blockAfter({ number: firstBlock - 1, timestamp: 0, hash: NO_HASH }, 0, settings),
    NO_HASH,
    stateRoot,
    [],
  );
  return records
    .set(blockKey(firstBlock), packBlock({ ...block, storedBytes: 0 }))
    .set(blockNumberKey(block.hash), u48(firstBlock))
    .set(recentHashKey(firstBlock), block.hash)
    .set(HEAD, packHead({ ...block, stateRoot, firstBlock, historyBytes: 0 }));
}
