// Parses the answers of replicas.
import type { Answer, JsonReply, Operation, Rejection } from "../base/api.ts";
import { splitError } from "../base/reply.ts";
import type { Exchange } from "./http.ts";

/** A replica's answer to one command. */
export type CommandAnswer =
  | Answer
  /** The replica gave no valid answer. `sent` is true if the replica may have received the command. */
  | { readonly outcome: "none"; readonly sent: boolean; readonly reason: string };

/**
 * A replica's answer to the question of what has become of a command, which is identified by its session and its sequence number.
 */
export type OperationAnswer =
  | Operation
  /** The number is rejected, but a Byzantine replica can still run a ledger transaction that it has seen in the command. */
  | ({ readonly state: "copyable" } & Rejection)
  /** The session is unknown or has ended. */
  | { readonly state: "no-session"; readonly message: string }
  | { readonly state: "none"; readonly reason: string };

export function readAnswers(exchange: Exchange, count: number): readonly CommandAnswer[] {
  const repeat = (answer: CommandAnswer): readonly CommandAnswer[] => Array.from({ length: count }, () => answer);
  if (exchange.kind !== "response")
    return repeat({ outcome: "none", sent: exchange.kind === "lost", reason: exchange.reason });
  const { body, status } = exchange;
  const answers = isObject(body) && Array.isArray(body["answers"]) ? body["answers"] : undefined;
  if (answers?.length === count) return answers.map((answer) => readAnswer(answer, status));
  return repeat(readAnswer(body, status));
}

function readAnswer(body: unknown, status: number): CommandAnswer {
  if (isObject(body)) {
    const { outcome, reply, index, code } = body;
    if (outcome === "committed" && reply !== undefined)
      return { outcome, reply: reply as JsonReply, index: typeof index === "number" ? index : 0 };
    if (outcome === "rejected" && typeof code === "string") return { outcome, ...rejectionOf(body, code) };
    if (outcome === "indeterminate" && typeof code === "string") {
      const message = messageOf(body, code);
      // The cluster does not know this number any more. The command was not applied now, but may have been before.
      if (/^(NOSESSION|STALE) /.test(message)) return { outcome: "rejected", ...splitError(message) };
      return { outcome, code, message } as Answer;
    }
  }
  return { outcome: "none", sent: true, reason: `HTTP ${status} with an invalid body` };
}

export function readOperation(exchange: Exchange): OperationAnswer {
  if (exchange.kind !== "response") return { state: "none", reason: exchange.reason };
  const { body, status } = exchange;
  if (isObject(body)) {
    const { state, reply, code } = body;
    if (state === "applied" && reply !== undefined) return { state, reply: reply as JsonReply };
    if (state === "rejected" && typeof code === "string") return { state, ...rejectionOf(body, code) };
    if (state === "pending" || state === "forgotten") return { state };
    if (code === "NOSESSION") return { state: "no-session", message: messageOf(body, code) };
    if (typeof code === "string") return { state: "none", reason: messageOf(body, code) };
  }
  return { state: "none", reason: `HTTP ${status} with an invalid body` };
}

function rejectionOf(body: Record<string, unknown>, code: string): Rejection {
  return { code, message: messageOf(body, code), ...(body["ran"] === true ? { ran: true } : {}) };
}

/** The text of an error without its code. An `Answer` has a message, a `Problem` a detail. */
export function messageOf(body: Record<string, unknown>, code: string): string {
  const text = [body["message"], body["detail"], body["title"]].find((it) => typeof it === "string") ?? "";
  return (text as string).startsWith(`${code} `) ? (text as string).slice(code.length + 1) : (text as string);
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
