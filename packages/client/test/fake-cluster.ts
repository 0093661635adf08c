// Replicas for tests: HTTP servers that implement the API with the real state machine and inject faults. All replicas share
// one state machine, so consensus takes no time and cannot fail.
import { createPublicKey, verify } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { type Command, encodeCommand } from "@quorate/core";
import {
  bytesOf,
  commandTable,
  createMachine,
  type Machine,
  type MachineConfig,
  MemoryStore,
  type Reply,
} from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { failureOf } from "@quorate/server";
import { failingModule } from "@quorate/sim";
import { clusterOf } from "@quorate/test-kit/driver";
import type {
  Answer,
  Change,
  CommandRequest,
  JsonReply,
  JsonWord,
  Operation,
  Problem,
  Rejection,
} from "../src/base/api.ts";

const MODULES = [redisModule, failingModule];

/** The state machine that all replicas share, and its log. */
export class SharedState {
  readonly machine: Machine;
  /** The words of every applied command. */
  readonly applied: string[][] = [];
  /** An offset that is added to the wall clock. Increase it to let leases, sessions and timers expire. */
  clockOffsetMs = 0;
  readonly #commands = commandTable(MODULES);
  readonly #listeners = new Set<() => void>();
  #time = 0;
  #nextDeadline: number | undefined;

  constructor(config: Partial<MachineConfig> = {}) {
    const verifyClient = (key: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean => {
      const jwk = { kty: "OKP", crv: "Ed25519", x: Buffer.from(key).toString("base64url") };
      return verify(null, message, createPublicKey({ key: jwk, format: "jwk" }), signature);
    };
    this.machine = createMachine({
      modules: MODULES,
      store: new MemoryStore(),
      config,
      cluster: { ...clusterOf(1), verify: verifyClient },
    });
  }

  get now(): number {
    return Date.now() + this.clockOffsetMs;
  }

  commit(commands: readonly Command[]): readonly Reply[] {
    this.#time = Math.max(this.#time, this.now);
    const index = this.machine.index + 1;
    for (const { words } of commands) this.applied.push(words.map(toText));
    const applied = this.machine.apply({ index, time: this.#time, chainDigest: `c${index}` }, [
      { author: 0, timestamp: this.#time, payload: commands.map(encodeCommand) },
    ]);
    this.#nextDeadline = applied.nextDeadline;
    for (const listener of this.#listeners) listener();
    return applied.replies[0]!;
  }

  /** Commits empty blocks until all due timers and expirations are applied. */
  applyDue(): void {
    for (let last = -1; this.#nextDeadline !== undefined && this.#nextDeadline <= this.now;) {
      if (this.#nextDeadline === last) break;
      last = this.#nextDeadline;
      this.commit([]);
    }
  }

  query(words: readonly Uint8Array[]): Reply {
    for (;;) {
      this.applyDue();
      const answer = this.machine.query(words, this.now);
      if ("reply" in answer) return answer.reply;
      this.commit([]);
    }
  }

  isRead([name = new Uint8Array()]: readonly Uint8Array[]): boolean {
    return this.#commands.get(toText(name).toLowerCase())?.flags.includes("readonly") === true;
  }

  isCommand([name = new Uint8Array()]: readonly Uint8Array[]): boolean {
    return this.#commands.has(toText(name).toLowerCase());
  }

  onCommit(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}

export interface RequestInfo {
  readonly path: string;
  readonly words: readonly string[] | undefined;
  readonly request: CommandRequest | undefined;
}

export class FakeReplica {
  // Faults.
  /** Whether the replica accepts requests but never answers them. */
  hangs = false;
  /** Whether the replica rejects every request with `NOQUORUM`. */
  isolated = false;
  /**
   * A hook that is called for each request. If it returns true, the replica closes the connection before it applies the command.
   */
  dropsRequest: (path: string) => boolean = () => false;
  /**
   * A hook that is called for each response. If it returns true, the replica closes the connection after it has applied the
   * command.
   */
  dropsResponse: () => boolean = () => false;
  /** An optional hook that returns the answer which the replica sends instead of the correct answer. */
  forgeAnswer: ((info: RequestInfo, answer: unknown) => unknown) | undefined;
  /**
   * An optional hook that returns the command which the replica applies instead of the requested command, or undefined to apply
   * no command.
   */
  forgeCommand: ((request: CommandRequest) => CommandRequest | undefined) | undefined;
  /** The number of messages after which this fake replica ends each watch stream. */
  watchMessagesMax = Number.POSITIVE_INFINITY;

  requestCount = 0;
  /** The headers of the last request. */
  headers: IncomingMessage["headers"] = {};
  /** The number of Byzantine replicas that the cluster tolerates, according to this fake replica's status report. */
  byzantine = 0;
  readonly state: SharedState;
  port = 0;
  #server: Server | undefined;
  readonly #sockets = new Set<Socket>();

  constructor(state: SharedState) {
    this.state = state;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  async start(): Promise<void> {
    const server = createServer((request, response) => void this.#serve(request, response));
    server.on("connection", (socket) => {
      this.#sockets.add(socket);
      socket.on("close", () => this.#sockets.delete(socket));
    });
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen(this.port, "127.0.0.1", resolve);
    });
    this.port = (server.address() as AddressInfo).port;
    this.#server = server;
  }

  /** Closes all connections and the port. `start` uses the same port again. */
  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    if (server === undefined) return;
    const closed = new Promise((resolve) => server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.requestCount++;
    this.headers = request.headers;
    response.on("error", () => {});
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of request) chunks.push(chunk as Buffer);
    } catch {
      return;
    }
    if (this.hangs) return;
    if (request.url === "/readyz") return void response.writeHead(this.isolated ? 503 : 200).end();
    if (this.dropsRequest(request.url!)) return void request.socket.destroy();
    const url = new URL(request.url!, this.url);
    const body: unknown = chunks.length === 0 ? undefined : JSON.parse(Buffer.concat(chunks).toString());
    if (url.pathname === "/v1/watch") return this.#watch(url, response);
    const { status, answer } = this.#answer(url.pathname, body);
    if (this.dropsResponse()) return void request.socket.destroy();
    response.writeHead(status, { "content-type": status < 400 ? "application/json" : "application/problem+json" });
    response.end(JSON.stringify(answer));
  }

  #answer(path: string, body: unknown): { status: number; answer: unknown } {
    if (path === "/v1/status") {
      const fault = { crash: 1, byzantine: this.byzantine };
      return { status: 200, answer: this.#forge({ path }, { cluster: { fault } }) };
    }
    if (this.isolated) return problem(503, "rejected", "NOQUORUM", "no quorum is reachable; nothing was applied");
    const [, session, seq, resolve] = /^\/v1\/ops\/([^/]+)\/(\d+)(\/resolve)?$/.exec(path) ?? [];
    if (session !== undefined) {
      const name = resolve === undefined ? "SESSION.OUTCOME" : "SESSION.RESOLVE";
      const words = [name, decodeURIComponent(session), seq!].map((word) => Buffer.from(word));
      const reply = resolve === undefined ? this.state.query(words) : this.state.commit([plainCommand(words)])[0]!;
      if (reply.kind === "error") return problem(404, "indeterminate", ...splitError(reply.text));
      return { status: 200, answer: this.#forge({ path }, toOperation(reply)) };
    }
    if (path === "/v1/commands") {
      const { commands } = body as { commands?: CommandRequest[] };
      if (commands !== undefined) return { status: 200, answer: { answers: commands.map((it) => this.#run(it)) } };
      const answer = this.#run(body as CommandRequest) as Answer;
      // A forged answer may have any type.
      if (typeof (answer as { code?: unknown } | null)?.code !== "string") return { status: 200, answer };
      const { outcome, code, message, ran } = answer as Rejection & Pick<Problem, "outcome">;
      return problem(outcome === "rejected" ? 409 : 503, outcome, code, message, ran);
    }
    return problem(404, "rejected", "NOTFOUND", "no such route");
  }

  #run(request: CommandRequest): unknown {
    const info = { path: "/v1/commands", words: request.words.map(wordBytes).map(toText), request };
    const applied = this.forgeCommand === undefined ? request : this.forgeCommand(request);
    const answer =
      applied === undefined ? { outcome: "rejected", code: "NOQUORUM", message: "withheld" } : this.#apply(applied);
    return this.#forge(info, answer);
  }

  #apply(request: CommandRequest): Answer {
    const words = request.words.map(wordBytes);
    const { state } = this;
    if (!state.isCommand(words)) return { outcome: "rejected", code: "ERR", message: "unknown command" };
    if (state.isRead(words) && request.session === undefined) return toAnswer(state.query(words), state.machine.index);
    const { session, seq, ack = 0, signature, notAfter, withinMs = 20_000 } = request;
    state.applyDue();
    const [reply] = state.commit([
      {
        ...plainCommand(words),
        notAfter: notAfter ?? state.now + withinMs,
        session: session === undefined ? undefined : { id: session, sequence: seq!, acknowledgedUpTo: ack },
        clientSignature: signature === undefined ? undefined : Buffer.from(signature, "base64"),
      },
    ]);
    return toAnswer(reply!, state.machine.index, session !== undefined);
  }

  #forge(info: Partial<RequestInfo> & { readonly path: string }, answer: unknown): unknown {
    if (this.forgeAnswer === undefined) return answer;
    return this.forgeAnswer({ words: undefined, request: undefined, ...info }, answer);
  }

  #watch(url: URL, response: ServerResponse): void {
    if (this.isolated) {
      const { status, answer } = problem(503, "rejected", "NOQUORUM", "no quorum is reachable");
      response.writeHead(status, { "content-type": "application/problem+json" });
      return void response.end(JSON.stringify(answer));
    }
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write(": connected\n\n");
    const { key, prefix } = Object.fromEntries(url.searchParams);
    let next = Number(url.searchParams.get("from") ?? 0) || lastRevision(this.state) + 1;
    let messages = 0;
    const send = (kind: string, data: object): void => {
      const message = this.#forge({ path: "/v1/watch" }, { kind, ...data });
      response.write(`event: ${kind}\nid: ${next}\ndata: ${JSON.stringify(message)}\n\n`);
      if (++messages >= this.watchMessagesMax) response.end();
    };
    const sendChanges = (): void => {
      while (!response.writableEnded && !response.destroyed) {
        const page = this.state.query(["CHANGES.READ", String(next), "COUNT", "50"].map((word) => Buffer.from(word)));
        if (page.kind === "error") {
          const [code, message] = splitError(page.text);
          send("end", { code: code.toLowerCase(), message });
          return void response.end();
        }
        const [nextReply, list] = (page as { items: readonly Reply[] }).items.map((item) => toJson(item));
        const changes = (list as [number, string, JsonWord, number, number][]).map(
          ([revision, event, changed, index, time]): Change => ({ revision, event, key: changed, index, time }),
        );
        if (changes.length === 0) return;
        next = nextReply as number;
        const matching = changes.filter(
          ({ key: changed, event }) =>
            event === "flushall" || ((key ?? changed) === changed && String(changed).startsWith(prefix ?? "")),
        );
        if (matching.length > 0) send("changes", { changes: matching, next });
        else send("progress", { next });
      }
    };
    const stop = this.state.onCommit(() => setImmediate(sendChanges));
    response.on("close", stop);
    sendChanges();
  }
}

export class FakeCluster {
  readonly state: SharedState;
  readonly replicas: readonly FakeReplica[];
  #timer: NodeJS.Timeout | undefined;

  private constructor(count: number, config: Partial<MachineConfig>) {
    this.state = new SharedState(config);
    this.replicas = Array.from({ length: count }, () => new FakeReplica(this.state));
  }

  static async start(count: number, config: Partial<MachineConfig> = {}): Promise<FakeCluster> {
    const cluster = new FakeCluster(count, config);
    await Promise.all(cluster.replicas.map((replica) => replica.start()));
    cluster.#timer = setInterval(() => cluster.state.applyDue(), 5);
    return cluster;
  }

  get urls(): string[] {
    return this.replicas.map(({ url }) => url);
  }

  /** Returns how often this command was applied, including repetitions. */
  countApplied(...words: string[]): number {
    return this.state.applied.filter((it) => it.join(" ") === words.join(" ")).length;
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.replicas.map((replica) => replica.stop()));
  }
}

/** A deterministic random number generator. */
export function seeded(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (Math.imul(state ^ (state >>> 15), 0x2c1b3c6d) + 0x6d2b79f5) >>> 0;
    const mixed = Math.imul(state ^ (state >>> 12), 0x297a2d39);
    return ((mixed ^ (mixed >>> 15)) >>> 0) / 2 ** 32;
  };
}

function lastRevision(state: SharedState): number {
  return (toJson(state.query([Buffer.from("CHANGES.RANGE")])) as [number, number])[1];
}

export function plainCommand(words: readonly Uint8Array[]): Command {
  return { words, notAfter: 2 ** 48, session: undefined, user: "", clientSignature: undefined };
}

function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

function wordBytes(word: JsonWord): Uint8Array {
  return typeof word === "object" ? Buffer.from(word.base64, "base64") : Buffer.from(String(word));
}

function problem(
  status: number,
  outcome: Problem["outcome"],
  code: string,
  detail: string,
  ran?: true,
): { status: number; answer: Problem } {
  const type = `urn:quorate:problem:${code.toLowerCase()}`;
  return { status, answer: { type, title: code, status, detail, outcome, code, ...(ran ? { ran } : {}) } };
}

function splitError(text: string): [code: string, message: string] {
  const [code] = text.split(" ", 1);
  return [code!, text.slice(code!.length + 1)];
}

function toAnswer(reply: Reply, index: number, isNumbered = false): Answer {
  return failureOf(reply, isNumbered) ?? { outcome: "committed", reply: toJson(reply), index };
}

function toOperation(reply: Reply): Operation {
  const [state, inner] = (reply as { items: readonly Reply[] }).items as [Reply, Reply];
  const kind = (state as { value: string }).value;
  if (kind === "applied") return { state: kind, reply: toJson(inner) };
  if (kind !== "rejected") return { state: kind as "pending" };
  const { outcome: _, ...rejection } = failureOf(inner, false)!;
  return { state: kind, ...rejection };
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function textOrBytes(value: string): JsonReply {
  const bytes = bytesOf(value);
  try {
    return utf8.decode(bytes);
  } catch {
    return { base64: bytes.toBase64() };
  }
}

export function toJson(reply: Reply): JsonReply {
  switch (reply.kind) {
    case "simple":
      return reply.text;
    case "error":
      return { error: reply.text, ...(reply.effect === "kept" ? { committed: true } : {}) };
    case "integer":
      return typeof reply.value === "bigint" ? { integer: String(reply.value) } : reply.value;
    case "bulk":
      return textOrBytes(reply.value);
    case "null":
    case "null-array":
      return null;
    case "array":
    case "set":
      return reply.items.map(toJson);
    case "map":
    case "named":
      return { map: reply.entries.map(([key, value]) => [toJson(key), toJson(value)] as const) };
    case "pairs":
      return reply.entries.map(([key, value]) => [toJson(key), toJson(value)]);
    case "double":
      if (Number.isFinite(reply.value)) return reply.value;
      return { double: Number.isNaN(reply.value) ? "nan" : reply.value > 0 ? "inf" : "-inf" };
    case "dual":
      return toJson(reply.resp3);
    case "decimal":
      return Number(reply.text);
    case "boolean":
      return reply.value;
    case "verbatim":
      return textOrBytes(reply.text);
  }
}
