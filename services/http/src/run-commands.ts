// Runs the commands of one HTTP request, and converts them from and to JSON.
//
// Each request has a connection of its own, so its commands run in order and may include MULTI and EXEC.
import type { Answer, CommandRequest, JsonWord } from "@quorate/client/api";
import { SIGNATURE_BYTES } from "@quorate/core";
import { byteString, bytesOf, type Reply, replyBytes, utf8 } from "@quorate/machine";
import { auditTo, Connection, type Ending, failureOf, type RunOptions, type Words } from "@quorate/server";
import { ClientGone, type Exchange } from "./exchange.ts";
import { toBytes, toJsonReply } from "./json-reply.ts";
import { badRequest, type HttpProblem, problem, problemOf } from "./problem.ts";

/** A valid command that has not run yet. */
export interface PreparedCommand {
  readonly words: Words;
  readonly options: RunOptions;
  readonly withinMs?: number | undefined;
}

export interface FinishedCommand {
  readonly reply: Reply;
  readonly index: number;
  /** Whether the command had a sequence number in a session. */
  readonly numbered: boolean;
}

export interface MeasuredCommand extends FinishedCommand {
  /** The memory of the reply. */
  readonly bytes: number;
}

/**
 * How long the server waits for a command's reply after the client's deadline (`withinMs`) has passed. This gives the replica
 * time to confirm that the expired command was not applied.
 */
const EXPIRY_MARGIN_MS = 1000;
const CLIENT_GONE = "the client disconnected before the answer";

/** Runs the commands in order. Resolves when all of them have finished. */
export async function runCommands(
  exchange: Exchange,
  commands: readonly PreparedCommand[],
): Promise<MeasuredCommand[]> {
  const { client, signIn, response } = exchange;
  const { replica, access, limits, logger, opening } = exchange.server;
  if (!opening.isOver) await opening.over;
  // The connection may have closed during the sign-in, and the client may have repeated the request elsewhere.
  if (exchange.request.socket.destroyed) throw new ClientGone("the client disconnected before its commands ran");
  const withinMs = commands.length === 1 ? commands[0]!.withinMs : undefined;
  const deadlineMs = Math.min(
    limits.deadlineMs,
    withinMs === undefined ? limits.deadlineMs : withinMs + EXPIRY_MARGIN_MS,
  );
  return await new Promise((resolve, reject) => {
    let finished: MeasuredCommand[] | undefined = [];
    let replyBytesTotal = 0;
    const onBroken = (): void => connection.close();
    const audit = auditTo(logger, { server: "http", remote: exchange.request.socket.remoteAddress });
    const connection = new Connection({ replica, access, audit, client, deadlineMs, onBroken, onDefect: reject });
    connection.signedIn = signIn;
    // The replica can keep the callbacks of waiting commands after the end of the request, when no account counts their replies.
    const fail = (error: Error): void => {
      finished = undefined;
      reject(error);
    };
    const onClientGone = (): void => {
      fail(new ClientGone(CLIENT_GONE));
      connection.close();
    };
    response.once("close", onClientGone);
    for (const { words, options } of commands) {
      const numbered = options.session !== undefined;
      const onReply = (reply: Reply, _: Ending, index: number): void => {
        // The event `close` comes only after the running turn of the event loop, which can answer thousands of commands.
        if (finished !== undefined && client.isClosed) fail(new ClientGone(CLIENT_GONE));
        if (finished === undefined) return;
        const bytes = replyBytes(reply, limits.responseBytesMax);
        finished.push({ reply, bytes, index, numbered });
        replyBytesTotal += bytes;
        exchange.reserveMemory(replyBytesTotal);
        if (replyBytesTotal > limits.responseBytesMax) fail(repliesTooLarge(exchange, commands));
        else if (finished.length < commands.length) return;
        else resolve(finished);
        response.off("close", onClientGone);
        // The connection is still delivering this reply; close it afterwards.
        queueMicrotask(() => connection.close());
      };
      connection.run(words, onReply, options);
    }
  });
}

/**
 * Returns the error for a request whose replies exceed the size limit. The server does not run the remaining commands of such a
 * request. Earlier commands may have been applied, so the error's outcome is `indeterminate` unless all commands are reads.
 */
function repliesTooLarge({ server: { limits, replica } }: Exchange, commands: readonly PreparedCommand[]): HttpProblem {
  const onlyReads = commands.every(({ words }) =>
    replica.commands.get(byteString(words[0]!).toLowerCase())?.flags.includes("readonly"),
  );
  return problem(
    "TOOLARGE",
    `the replies to this request are larger than ${limits.responseBytesMax} bytes; send fewer commands at once`,
    { outcome: onlyReads ? "rejected" : "indeterminate" },
  );
}

/** Runs one command. Throws an `HttpProblem` unless it was committed. */
export async function runCommand(exchange: Exchange, command: PreparedCommand): Promise<FinishedCommand> {
  const [finished] = await runCommands(exchange, [command]);
  throwUnlessCommitted(finished!);
  return finished!;
}

export function throwUnlessCommitted(finished: FinishedCommand): void {
  const answer = toAnswer(finished);
  if (answer.outcome !== "committed") throw problemOf(answer);
}

/** Converts the name and the arguments of a command that the server itself composes to a list of byte strings. */
export function commandWords(...words: readonly (string | number | Uint8Array)[]): Words {
  return words.map((word) => (word instanceof Uint8Array ? word : bytesOf(utf8(String(word)))));
}

/**
 * Converts a command from its JSON form to its words (name and arguments, as bytes) and options. It also makes the checks that
 * the JSON schema cannot express. `path` is the command's place in the request body, for error messages.
 */
export function prepareCommand(request: CommandRequest, now: number, path = ""): PreparedCommand {
  const { session, seq, ack = 0, withinMs, notAfter, stale, signature } = request;
  if ((session === undefined) !== (seq === undefined))
    throw badRequest(`${path}session and ${path}seq must be sent together`);
  if (withinMs !== undefined && notAfter !== undefined)
    throw badRequest(`${path}withinMs and ${path}notAfter exclude each other; send one of them`);
  const expiresAt = notAfter ?? (withinMs === undefined ? undefined : now + withinMs);
  const options: RunOptions = {
    ...(session === undefined ? {} : { session: { id: session, sequence: seq!, acknowledgedUpTo: ack } }),
    ...(expiresAt === undefined ? {} : { notAfter: expiresAt }),
    ...(stale === undefined ? {} : { stale }),
    ...(signature === undefined ? {} : { clientSignature: signatureBytes(signature, path) }),
  };
  return { words: bytesOfWords(request.words, `${path}words`), options, withinMs };
}

export function bytesOfWords(words: readonly JsonWord[], path: string): Words {
  return words.map((word, at) => bytesOfWord(word, `${path}.${at}`));
}

export function bytesOfWord(word: JsonWord, path: string): Uint8Array {
  const bytes = toBytes(word);
  if (typeof bytes === "string") throw badRequest(`${path}: ${bytes}`);
  return bytes;
}

function signatureBytes(signature: string, path: string): Uint8Array {
  const bytes = bytesOfWord({ base64: signature }, `${path}signature`);
  if (bytes.length !== SIGNATURE_BYTES)
    throw badRequest(`${path}signature has ${bytes.length} bytes instead of ${SIGNATURE_BYTES}`);
  return bytes;
}

/**
 * Converts the result of a finished command to the JSON answer for the client: either the reply with its commit index, or a
 * description of the failure.
 */
export function toAnswer({ reply, index, numbered }: FinishedCommand): Answer {
  return failureOf(reply, numbered) ?? { outcome: "committed", reply: toJsonReply(reply), index };
}
