// Commands that do not fit into the commit budget. Such a command is not applied, and its author submits it again.
//
// The author has usually submitted later commands, which must not overtake it. So the machine postpones all commands of that author
// until the log contains the author's `RESUME`.
import type { AuthorIndex } from "@quorate/core";
import { errors } from "../base/errors.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { Meta } from "./meta.ts";

/**
 * The reply to a command that did not fit into the commit budget, and that its member must submit again. Recognize it with `===`,
 * because a script can return an error with the same text, but not this object.
 */
export const POSTPONED: ErrorReply = errors.postponed.reply();

export const RESUME = "RESUME";

export function isPostponing({ postponedAuthors }: Meta, author: AuthorIndex): boolean {
  return postponedAuthors.length > 0 && postponedAuthors.includes(author);
}

export function postpone(meta: Meta, author: AuthorIndex): void {
  if (!isPostponing(meta, author)) meta.postponedAuthors = [...meta.postponedAuthors, author];
}

export function resume(meta: Meta, author: AuthorIndex): void {
  meta.postponedAuthors = meta.postponedAuthors.filter((other) => other !== author);
}
