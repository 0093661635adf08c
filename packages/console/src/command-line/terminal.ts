// The transcript of the command line: what it has sent and received, in the order of time. Replies are not matched with commands,
// because SUBSCRIBE, MONITOR and CLIENT REPLY change how many replies there are.
import { signal } from "@preact/signals";
import type { Answer, CommandsResponse } from "@quorate/client/api";
import { request } from "../cluster/api.ts";
import { commandList, errorIn, RedisConnection, whyNoRedis } from "../cluster/redis-connection.ts";
import type { RespReply } from "../cluster/resp.ts";
import { t } from "../preferences.ts";
import { printReply } from "./print-reply.ts";
import { type Word, wordsOf } from "./words.ts";

export interface Entry {
  readonly id: number;
  readonly kind: "sent" | "reply" | "failed" | "note";
  readonly text: string;
  /** The time from sending a command until the next reply. Set only for entries of the kind `sent`. */
  readonly tookMs?: number;
}

const ENTRIES_MAX = 400;
const CHARACTERS_MAX = 100_000;

export const entries = signal<readonly Entry[]>([]);
/** The state of the connection that the prompt shows: whether it is open, its database, and whether a transaction is open. */
export const state = signal({ isConnected: false, database: 0, isInTransaction: false });

let nextId = 0;
let connection: RedisConnection | undefined;
/**
 * The promise that resolves when all submitted commands have been sent. Each new command is chained to it, so that commands stay
 * in order even while the connection is still opening.
 */
let sending = Promise.resolve();
/**
 * The sent commands that seem to have no reply yet. This is an estimate from the order of the replies, because a reply does not
 * name its command.
 */
let unanswered: { readonly id: number; readonly words: readonly Word[]; readonly sentAt: number }[] = [];

export function submit(line: string): void {
  sending = sending.then(() => send(line)).catch((error: Error) => void add("failed", `(error) ${error.message}`));
}

/** Closes the connection, which ends its subscriptions, MONITOR, an open transaction and a blocked command. */
export function disconnect(): void {
  connection?.close();
}

async function send(line: string): Promise<void> {
  const id = add("sent", /^auth\s/i.test(line) ? "AUTH …" : line);
  const words = wordsOf(line);
  const why = await whyNoRedis();
  if (why === undefined && connection?.isOpen !== true) {
    connection = await RedisConnection.open(0, { onReply: receive, onClose: closed });
    state.value = { ...state.value, isConnected: true };
  }
  const command = { id, words, sentAt: performance.now() };
  if (why === undefined) {
    // The next replies belong to later commands.
    const isSilent = /^client\s+reply\s+(off|skip)/i.test(line);
    unanswered = isSilent ? [] : [...unanswered, command].slice(-ENTRIES_MAX);
    connection!.send(words);
    return;
  }
  const name = nameOf(words);
  const { commands, tunnels } = await commandList();
  const isKnown = commands.some((each) => each.name === name);
  if (!isKnown && tunnels["redis"]?.some((each) => each.name === name) !== false) {
    const problem = t(`${name} is unknown without a Redis connection`, `没有 Redis 连接时无法使用 ${name}`);
    throw new Error(`${problem}: ${why}`);
  }
  if (name === "MULTI" || name === "WATCH")
    throw new Error(
      t(
        `each command is a request of its own; use TXN instead of ${name}`,
        `每条命令都是独立的请求；请用 TXN 代替 ${name}`,
      ),
    );
  unanswered = [command];
  const answer = (await request<CommandsResponse>("v1/commands", { commands: [{ words }] })).answers[0]!;
  receive(replyOf(answer));
  if (answer.outcome === "committed" && errorIn(answer.reply) !== undefined)
    add("note", t("The command failed after an effect, which remains.", "命令在产生效果之后失败，该效果仍然保留。"));
}

function replyOf(answer: Answer): RespReply {
  if (answer.outcome === "committed") return { kind: answer.reply === "OK" ? "text" : "value", value: answer.reply };
  const code = answer.outcome === "rejected" ? `${answer.code} ` : "";
  return { kind: "value", value: { error: code + answer.message } };
}

function receive({ kind, value }: RespReply): void {
  const isConfirmation = nameOf(unanswered[0]?.words ?? []).endsWith("SUBSCRIBE");
  const isMonitored = kind === "text" && /^\d+\.\d+ \[/.test(String(value));
  const command = (kind === "push" && !isConfirmation) || isMonitored ? undefined : unanswered.shift();
  const isError = errorIn(value) !== undefined;
  if (command !== undefined) {
    const tookMs = performance.now() - command.sentAt;
    entries.value = entries.value.map((entry) => (entry.id === command.id ? { ...entry, tookMs } : entry));
    follow(command.words, isError);
  }
  const isText = kind === "text" && typeof value === "string";
  add(isError ? "failed" : "reply", isText ? value.replaceAll("\r\n", "\n").trimEnd() : printReply(value));
}

function follow(words: readonly Word[], isError: boolean): void {
  const name = nameOf(words);
  if (name === "EXEC" || name === "DISCARD") state.value = { ...state.value, isInTransaction: false };
  if (isError) return;
  if (name === "MULTI") state.value = { ...state.value, isInTransaction: true };
  if (name === "SELECT") state.value = { ...state.value, database: Number(words[1]) };
  if (name === "RESET") state.value = { ...state.value, database: 0, isInTransaction: false };
}

function closed(): void {
  if (!state.value.isConnected) return;
  const open =
    unanswered.length === 0 ? "" : t(" Commands without a reply may have run.", "没有回复的命令可能已执行。");
  unanswered = [];
  state.value = { isConnected: false, database: 0, isInTransaction: false };
  add(
    "note",
    t("Disconnected. The next command opens a new connection.", "连接已断开。下一条命令会建立新连接。") + open,
  );
}

function add(kind: Entry["kind"], text: string): number {
  const shown = text.length > CHARACTERS_MAX ? `${text.slice(0, CHARACTERS_MAX)}\n…` : text;
  entries.value = [...entries.value.slice(1 - ENTRIES_MAX), { id: nextId, kind, text: shown }];
  return nextId++;
}

function nameOf([name = ""]: readonly Word[]): string {
  return typeof name === "string" ? name.toUpperCase() : "";
}
