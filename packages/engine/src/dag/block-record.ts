// The records of blocks in the block log. A record is one block, or several blocks with the same certificate:
//
//   kind 1 · size and certificate · for each block: size and content
//
// A record needs no other one, so the block log may begin or end at any record.

import { equalBytes, Reader, Writer } from "@quorate/core";
import { BLOCK_KIND } from "../frame-kinds.ts";
import { BLOCKS_RECORD } from "../record-kinds.ts";
import { type Block, withSignatures } from "./block.ts";

/**
 * The maximum total size of the block contents that share one record. It is limited because the replica must read the whole
 * record when a member asks for one of the blocks.
 */
const CONTENT_BYTES_MAX = 64 * 1024;

/**
 * Returns the consecutive blocks, starting at index `from`, that can be stored in one record of the block log because they have
 * the same certificate. Several blocks can share a certificate, because one signature of a member can cover a list of blocks.
 */
export function nextTogether(blocks: readonly Block[], from: number): readonly Block[] {
  const { content, signatures } = blocks[from]!;
  let end = from + 1;
  // Proposals and stripped blocks have no signatures.
  for (let bytes = content.length; end < blocks.length && signatures.length > 0; end++) {
    bytes += blocks[end]!.content.length;
    if (bytes > CONTENT_BYTES_MAX || !equalBytes(blocks[end]!.signatures, signatures)) break;
  }
  return blocks.slice(from, end);
}

/**
 * Encodes blocks that all carry the same certificate, as `nextTogether` returns them, as one record of the block log. Several
 * blocks can share a certificate, because one signature can cover several blocks. The record contains the certificate only once.
 */
export function recordOf(blocks: readonly Block[]): Uint8Array {
  const { bytes, signatures } = blocks[0]!;
  if (blocks.length === 1) return bytes!;
  const writer = new Writer(blocks.reduce((sum, { content }) => sum + 3 + content.length, 4 + signatures.length));
  writer.byte(BLOCKS_RECORD);
  writer.sized(signatures);
  for (const { content } of blocks) writer.sized(content);
  return writer.finish();
}

/**
 * Returns the bytes of each block in a record of the block log. The result is empty if the record is of a kind that holds no
 * blocks.
 */
export function blocksIn(record: Uint8Array): readonly Uint8Array[] {
  if (record[0] !== BLOCKS_RECORD) return record[0] === BLOCK_KIND ? [record] : [];
  const reader = new Reader(record.subarray(1));
  const certificate = reader.sized(record.length);
  const blocks: Uint8Array[] = [];
  while (reader.remaining > 0) blocks.push(withSignatures(reader.sized(record.length), certificate));
  return blocks;
}
