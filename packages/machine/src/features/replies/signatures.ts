// The replies of signed commands without a session, until the commands expire. They belong to the cluster, because they must
// outlast a dropped user.

import type { Millis } from "@quorate/core";
import type { Deadline } from "../../accounts/deadlines.ts";
import type { Records } from "../../accounts/records.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { packReply, unpackReply } from "../../base/pack-reply.ts";
import type { Reply } from "../../base/reply.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

const SIGNATURES: RecordKind = { name: "replies.signature" };

export class UsedSignatures {
  readonly #records: Records;

  constructor(context: KernelContext) {
    this.#records = context.records(SIGNATURES);
  }

  /**
   * Returns the stored reply of the signed command that has this signature. Returns undefined if no such command has run, or if
   * its reply was deleted after the command expired.
   */
  replyOf(signature: ByteString): Reply | undefined {
    const record = this.#records.peek(signature);
    return record === undefined ? undefined : unpackReply(record);
  }

  keep(signature: ByteString, reply: Reply, notAfter: Millis): void {
    this.#records.put(signature, packReply(reply));
    this.#records.setDeadline(signatureEnds.name, signature, notAfter + 1);
  }
}

const forget = (context: KernelContext, { id }: Deadline): void => context.records(SIGNATURES).delete(id);

export const signatureEnds: BuiltInDeadline = { name: "replies.signed", run: forget, discard: forget };
