// Checks a block from another member completely, before any part of it is stored. Only the checks that need other blocks or
// cryptography come later: in `BlockManager`, `Signer` and `Certifier`.
import type { Committee } from "@quorate/core";
import type { Rules } from "../options.ts";
import { Block, isBlock, isProposal, isSigned, STAMP_MAX } from "./block.ts";
import { type CertificateForm, decodeSignatures } from "./certificate.ts";
import { hasMember } from "./mask.ts";
import { isPayload } from "./payload.ts";
import { STRIPPED_PAYLOAD_BYTES_MAX } from "./stripped-blocks.ts";

/**
 * Decodes and validates a block from another member. Returns undefined if no honest member of this committee would send these
 * bytes.
 */
export function decodeBlock(
  bytes: Uint8Array,
  committee: Committee,
  rules: Rules,
  form: CertificateForm,
): Block | undefined {
  const members = committee.members.length;
  const isByzantine = committee.fault.byzantine > 0;
  if (!isBlock(bytes, committee.epoch, members) || isSigned(bytes) !== isByzantine) return undefined;
  const block = new Block(bytes, members);
  const { commands, isStripped, payload, time } = block;
  if (payload.length > (isStripped ? STRIPPED_PAYLOAD_BYTES_MAX : rules.payloadBytesMax)) return undefined;
  if (!isPayload(payload, commands) || time > STAMP_MAX || !hasOrderedParents(block, members)) return undefined;
  const hasCertificate = isByzantine && !isStripped && !isProposal(bytes);
  return hasCertificate && decodeSignatures(block.signatures, form) === undefined ? undefined : block;
}

/**
 * Whether the block has at most one older parent from each author, and lists its weak parents (those older than the previous round) in
 * ascending order of their authors.
 */
function hasOrderedParents(block: Block, members: number): boolean {
  let last = -1;
  let isOrdered = true;
  block.forEachWeakParent(members, (round, author) => {
    if (author === block.member) isOrdered &&= round === block.previous;
    else {
      isOrdered &&= author > last && !hasMember(block.strongParents, author);
      last = author;
    }
  });
  return isOrdered;
}
