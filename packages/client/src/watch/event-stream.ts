// Reads the messages of a watch from a response with server-sent events. It reads only when the caller asks for the next
// message, so a slow caller applies back-pressure.

import type { Change, ChangeStreamEnd, ChangeStreamEvent } from "../base/api.ts";
import { orAborted } from "../base/clock.ts";
import { isObject } from "../request/answers.ts";

export type StreamMessage = ChangeStreamEvent | ChangeStreamEnd;

const EVENT_CHARS_MAX = 16 * 1024 * 1024;
/**
 * The time without any data after which the stream of a watch counts as failed. Even on an idle stream, a replica sends a
 * heartbeat at least every 15 s.
 */
const SILENCE_MS_MAX = 30_000;

/**
 * Yields the messages of a watch until its stream ends. Throws if the stream fails, is silent for too long, or contains an
 * invalid message.
 */
export async function* readMessages(
  body: ReadableStream<Uint8Array>,
  stop: AbortController,
): AsyncGenerator<StreamMessage> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  let data: string | undefined;
  stop.signal.addEventListener("abort", () => void reader.cancel().catch(() => {}));
  for (;;) {
    const timer = setTimeout(() => stop.abort(), SILENCE_MS_MAX);
    const { done, value } = await orAborted(reader.read(), stop.signal).finally(() => clearTimeout(timer));
    if (done) return;
    text += decoder.decode(value, { stream: true });
    if (text.length + (data?.length ?? 0) > EVENT_CHARS_MAX)
      throw new Error(`an event exceeds ${EVENT_CHARS_MAX} characters`);
    const lines = text.split(/\r\n|\n|\r(?!$)/);
    text = lines.pop()!;
    for (const line of lines) {
      if (line.startsWith("data:")) data = `${data ?? ""}${line.slice(5)}\n`;
      else if (line === "" && data !== undefined) {
        yield parseMessage(data);
        data = undefined;
      }
    }
  }
}

/**
 * Parses a message of a watch, and validates the types of its fields. The types matter because the client compares the revisions
 * that several replicas report. A Byzantine replica could defeat these comparisons with a revision that is not a number.
 */
function parseMessage(data: string): StreamMessage {
  const message = JSON.parse(data) as unknown;
  if (!isObject(message) || !isMessage(message)) throw new Error("the replica sent an invalid watch message");
  return message as unknown as StreamMessage;
}

function isMessage({ changes, code, kind, message, next }: Record<string, unknown>): boolean {
  if (kind === "end") return typeof code === "string" && typeof message === "string";
  if (!Number.isSafeInteger(next)) return false;
  return kind === "progress" || (kind === "changes" && Array.isArray(changes) && changes.every(isChange));
}

function isChange(change: unknown): change is Change {
  return isObject(change) && Number.isSafeInteger(change["revision"]);
}
