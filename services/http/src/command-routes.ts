// Routes that run commands: `/v1/commands`, `/v1/txn`, `/v1/sessions` and `/v1/ops`.
import type { CommandRequest, CommandsRequest, Operation } from "@quorate/client/api";
import type { Reply } from "@quorate/machine";
import { partsOf, type Words } from "@quorate/server";
import type { Exchange } from "./exchange.ts";
import { JsonWriter } from "./json-bytes.ts";
import { itemsOf, toJsonReply } from "./json-reply.ts";
import { badRequest, problem, problemOf } from "./problem.ts";
import {
  bytesOfWord,
  bytesOfWords,
  commandWords,
  type FinishedCommand,
  type MeasuredCommand,
  prepareCommand,
  runCommand,
  runCommands,
  toAnswer,
} from "./run-commands.ts";
import {
  commandRequest,
  commandsRequest,
  sessionRequest,
  type TxnCondition,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
} from "./schemas.ts";

export async function postCommands(exchange: Exchange): Promise<void> {
  const body = await exchange.json<CommandRequest | CommandsRequest>((value) =>
    typeof value === "object" && value !== null && "commands" in value ? commandsRequest : commandRequest,
  );
  const now = exchange.server.replica.now();
  if (!("commands" in body)) {
    const answer = toAnswer(await runCommand(exchange, prepareCommand(body, now)));
    if (answer.outcome !== "committed") throw problemOf(answer);
    exchange.sendJson(200, answer, { "Quorate-Index": String(answer.index) });
    return;
  }
  const { commandsMax } = exchange.server.limits;
  if (body.commands.length > commandsMax)
    throw problem(
      "TOOLARGE",
      `the request has ${body.commands.length} commands; send at most ${commandsMax} in one request`,
    );
  const commands = body.commands.map((request, at) => prepareCommand(request, now, `commands.${at}.`));
  await sendAnswers(exchange, await runCommands(exchange, commands));
}

/** Encodes the answers in turns, because 100 MiB take a second. It empties the list, so that their text replaces their memory. */
async function sendAnswers(exchange: Exchange, finished: MeasuredCommand[]): Promise<void> {
  const { client, server } = exchange;
  const writer = new JsonWriter(server.replica.connections.gate.memory.bytesMax);
  let replyBytes = finished.reduce((sum, { bytes }) => sum + bytes, 0);
  writer.add('{"answers":[');
  for (finished.reverse(); finished.length > 0;) {
    const command = finished.pop()!;
    const bytesBefore = writer.bytes;
    writer.write(toAnswer(command));
    if (finished.length > 0) writer.add(",");
    replyBytes -= command.bytes;
    if (writer.bytes === bytesBefore) continue;
    exchange.reserveMemory(replyBytes + writer.bytes);
    if (!client.hasTime()) await client.nextTurn();
    if (!client.isClosed) continue;
    // Commands that the replica still keeps can refer to this list.
    finished.length = 0;
    return;
  }
  writer.add("]}");
  const body = writer.end();
  if (body === undefined) client.disconnect();
  else exchange.send(200, "application/json", body);
}

/**
 * Handles `POST /v1/txn`. It translates the request's conditions and its two lists of commands to one TXN command, and runs that.
 */
export async function postTxn(exchange: Exchange): Promise<void> {
  const request = await exchange.json(txnRequest);
  const { compare, then, else: otherwise, ...numbering } = request;
  const { options, withinMs } = prepareCommand({ words: [], ...numbering }, exchange.server.replica.now());
  const { reply, index } = await runCommand(exchange, { words: txnWords(request), options, withinMs });
  const [held, replies] = itemsOf(reply);
  const response: TxnResponse = {
    outcome: "committed",
    held: held?.kind === "integer" && held.value === 1,
    replies: itemsOf(replies).map(toJsonReply),
    index,
  };
  exchange.sendJson(200, response, { "Quorate-Index": String(index) });
}

function txnWords({ compare = [], then = [], else: otherwise = [] }: TxnRequest): Words {
  if (then.length === 0 && otherwise.length === 0)
    throw badRequest("the transaction has no commands; give a list in then, in else, or in both");
  return [
    ...commandWords("TXN", ...(compare.length === 0 ? [] : ["IF"])),
    ...compare.flatMap((condition, at) => conditionWords(condition, `compare.${at}`)),
    ...branchWords("then", then),
    ...branchWords("else", otherwise),
  ];
}

/**
 * Returns the words of the THEN or ELSE branch of a TXN command. `path` is the place of the commands in the request body, for
 * error messages.
 */
export function branchWords(
  name: "then" | "else",
  commands: NonNullable<TxnRequest["then"]>,
  path: string = name,
): Words {
  if (commands.length === 0) return [];
  const steps = commands.flatMap((words, at) => [
    ...commandWords(words.length),
    ...bytesOfWords(words, `${path}.${at}`),
  ]);
  return [...commandWords(name.toUpperCase()), ...steps];
}

function conditionWords(condition: TxnCondition, path: string): Words {
  const key = bytesOfWord(condition.key, `${path}.key`);
  switch (condition.kind) {
    case "value":
      return commandWords("VALUE", key, condition.is, bytesOfWord(condition.value, `${path}.value`));
    case "revision":
      return commandWords("REVISION", key, condition.is, condition.revision);
    case "fence":
      return commandWords("FENCE", key, condition.token);
    default:
      return commandWords(condition.kind.toUpperCase(), key);
  }
}

export async function openSession(exchange: Exchange): Promise<void> {
  const { timeoutMs, key } = await exchange.json(sessionRequest);
  const words = commandWords(
    "SESSION.OPEN",
    ...(timeoutMs === undefined ? [] : ["TIMEOUT", timeoutMs]),
    ...(key === undefined ? [] : ["KEY", bytesOfWord(key, "key")]),
  );
  const { reply, index } = await runCommand(exchange, { words, options: {} });
  exchange.sendJson(201, { session: reply.kind === "bulk" ? reply.value : "", index });
}

export async function closeSession(exchange: Exchange): Promise<void> {
  const words = commandWords("SESSION.CLOSE", exchange.paramBytes("session"));
  const { reply, index } = await runCommand(exchange, { words, options: {} });
  exchange.sendJson(200, { closed: reply.kind === "integer" && reply.value === 1, index });
}

export async function getOperation(exchange: Exchange): Promise<void> {
  await sendOperation(exchange, "SESSION.OUTCOME");
}

export async function resolveOperation(exchange: Exchange): Promise<void> {
  exchange.refuseForms();
  await sendOperation(exchange, "SESSION.RESOLVE");
}

async function sendOperation(exchange: Exchange, name: string): Promise<void> {
  const seq = exchange.paramText("seq");
  if (!/^[1-9]\d{0,14}$/.test(seq))
    throw badRequest(`${JSON.stringify(seq)} is not a number of a session; use 1 or more`);
  const words = commandWords(name, exchange.paramBytes("session"), seq);
  const [finished] = await runCommands(exchange, [{ words, options: {} }]);
  throwUnlessKnown(finished!);
  exchange.sendJson(200, operationOf(finished!.reply), { "Quorate-Index": String(finished!.index) });
}

/**
 * Checks the result of a query that asks a session for the outcome of a command, and throws if that query has failed. If the
 * session no longer exists, the error is marked as indeterminate: the command may have been applied, but its outcome was deleted
 * with the session.
 */
function throwUnlessKnown(finished: FinishedCommand): void {
  const answer = toAnswer(finished);
  if (answer.outcome === "committed") return;
  if (answer.code !== "NOSESSION") throw problemOf(answer);
  throw problem("NOSESSION", `${answer.message}; the outcomes of its commands are no longer known`, {
    outcome: "indeterminate",
  });
}

function operationOf(reply: Reply): Operation {
  const [state, outcome] = itemsOf(reply);
  const name = state?.kind === "bulk" ? state.value : "";
  if (outcome !== undefined && name === "applied") return { state: "applied", reply: toJsonReply(outcome) };
  if (outcome?.kind === "error")
    return { state: "rejected", ...partsOf(outcome), ...(outcome.effect === undefined ? {} : { ran: true }) };
  return { state: name === "forgotten" ? "forgotten" : "pending" };
}
