// One HTTP request and its response, as routes use them.
//
// Routes throw an `HttpProblem` for an invalid request; the server turns it into the response.
import { isUtf8 } from "node:buffer";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Fault, MemberCondition } from "@quorate/client/api";
import { parseUntrustedJson } from "@quorate/machine";
import {
  type Access,
  type ClientServer,
  type GatedClient,
  gatedClient,
  type Instruments,
  type Logger,
  type MemberUrls,
  type Need,
  NO_SIGN_IN,
  type Opening,
  type RunningReplica,
  type SignIn,
} from "@quorate/server";
import type { z } from "zod";
import { jsonBytes } from "./json-bytes.ts";
import { percentDecoded } from "./json-reply.ts";
import type { HttpLimits } from "./limits.ts";
import type { MemberFigures } from "./member-figures.ts";
import { badRequest, type HttpProblem, problem, type RefusalLog } from "./problem.ts";
import type { Watches } from "./watches.ts";

/** The controls of a cluster that `quorate local` runs: they inject faults, and start new replicas. */
export interface FaultControls {
  /**
   * The state of each local member with regard to injected faults. It is undefined if this replica was not started by `quorate
   * local`. In that case, clients cannot inject faults or start replicas.
   */
  readonly conditions: readonly MemberCondition[] | undefined;
  /**
   * The number N for the name `rN` of the next new replica in a cluster that `quorate local` runs. No replica with this or a
   * higher number has ever run.
   */
  readonly freePlace: number;
  cause(member: string, fault: Fault): void;
  join(member: string, token: string): void;
  /** Stops the local process of the joining replica `member`. Call it when that replica can no longer become a member. */
  cancel(member: string): void;
}

/** The state and services that all requests of an HTTP server share. */
export interface ServerContext {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly limits: HttpLimits;
  readonly logger: Logger;
  readonly watches: Watches;
  readonly instruments: Instruments;
  readonly urls: MemberUrls;
  readonly memberFigures: MemberFigures;
  readonly consoleDirectory: string | undefined;
  /** All servers through which the replica serves clients, one per protocol. */
  readonly servers: readonly ClientServer[];
  readonly faults: FaultControls | undefined;
  readonly refusals: RefusalLog;
  /**
   * Tracks the period from the start of the server until its replica is ready for the first time. Commands and sign-ins wait
   * until this period is over.
   */
  readonly opening: Opening;
  /** The text of `/openapi.json`. */
  readonly openApi: () => string;
  readonly isClosing: () => boolean;
}

const STANDARD_HEADERS: Readonly<Record<string, string>> = {
  "Cache-Control": "no-store",
  "X-Content-Type-Options": "nosniff",
  "Cross-Origin-Resource-Policy": "same-origin",
};

const UNMATCHED = "unmatched";

/** The maximum number of values in the JSON of one request. It bounds the time that validating the request takes. */
const VALUES_MAX = 2 ** 18;
/** The memory of one value of a request, such as a word of a command, in addition to its text. */
const VALUE_BYTES = 128;
const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

export type Headers = Readonly<Record<string, string>>;

/** The error that is thrown when the client has disconnected, so that no response is possible. */
export class ClientGone extends Error {
  override readonly name: string = "ClientGone";
}

export class Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly server: ServerContext;
  readonly client: GatedClient;
  /** The values of the route's path parameters, still percent-encoded. */
  params: Readonly<Record<string, string>> = {};
  /** The pattern of the route, for logs and metrics. The path itself may contain private data. */
  route: string = UNMATCHED;
  /** The access rights that a client needs for the route of this request. */
  need: Need = "sign-in";
  /** The sign-in of the request. It has no user if the cluster has no users, or if the route needs no credentials. */
  signIn: SignIn = NO_SIGN_IN;
  readonly path: string;
  readonly #query: string;
  readonly #reserve: (bytes: number) => void;
  #bodyBytes = 0;

  constructor(server: ServerContext, request: IncomingMessage, response: ServerResponse) {
    this.server = server;
    this.request = request;
    this.response = response;
    const url = request.url ?? "";
    const end = url.indexOf("?");
    this.path = end < 0 ? url : url.slice(0, end);
    this.#query = end < 0 ? "" : url.slice(end + 1);
    this.client = gatedClient(request.socket);
    this.#reserve = this.client.reservation();
    response.once("close", () => this.#reserve(0));
  }

  /** Reports how many bytes of this request's answer are in memory, so that they count against the memory limit for all clients. */
  reserveMemory(bytes: number): void {
    if (!this.response.destroyed) this.#reserve(this.#bodyBytes + bytes);
  }

  #holdBody(bytes: number): void {
    this.#bodyBytes += bytes;
    this.reserveMemory(0);
  }

  /** Encodes a value as JSON. If that alone exceeds the memory for clients, disconnects the client and returns undefined. */
  encode(value: object): Buffer | undefined {
    const bytes = jsonBytes(value, this.server.replica.connections.gate.memory.bytesMax);
    if (bytes === undefined) this.client.disconnect();
    return bytes;
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name];
    return Array.isArray(value) ? value.join(", ") : value;
  }

  /** Returns the decoded bytes of a path parameter. They need not be UTF-8. */
  paramBytes(name: string): Uint8Array {
    const bytes = percentDecoded(this.params[name] ?? "");
    if (bytes === undefined) throw badRequest("the path has a % without two hexadecimal digits");
    return bytes;
  }

  paramText(name: string): string {
    return asText(this.paramBytes(name), `${name} in the path`);
  }

  /** Returns the decoded bytes of a query parameter. If it is given several times, the last value counts. */
  queryBytes(name: string): Uint8Array | undefined {
    let found: Uint8Array | undefined;
    for (const pair of this.#query.split("&")) {
      const [key = "", ...rest] = pair.split("=");
      if (key !== name) continue;
      found = percentDecoded(rest.join("=").replaceAll("+", " "));
      if (found === undefined) throw badRequest(`${name} has a % without two hexadecimal digits`);
    }
    return found;
  }

  queryText(name: string): string | undefined {
    const bytes = this.queryBytes(name);
    return bytes && asText(bytes, name);
  }

  /** Reads a boolean query parameter. For example, `?stale`, `?stale=true` and `?stale=1` all give true. */
  queryFlag(name: string): boolean {
    const text = this.queryText(name) ?? (this.#query.split("&").includes(name) ? "" : "false");
    if (text === "" || text === "true" || text === "1") return true;
    if (text === "false" || text === "0") return false;
    throw badRequest(`${name} is ${JSON.stringify(text.slice(0, 20))}; use true or false`);
  }

  queryWhole(name: string, min: number): number | undefined {
    const text = this.queryText(name);
    return text === undefined ? undefined : wholeNumber(text, name, min);
  }

  headerWhole(name: string, min: number): number | undefined {
    const text = this.header(name.toLowerCase());
    return text === undefined ? undefined : wholeNumber(text, name, min);
  }

  /** The media type of the body in lower case, without parameters. Empty if there is none. */
  get contentType(): string {
    return (this.header("content-type") ?? "").split(";")[0]!.trim().toLowerCase();
  }

  /** Resolves in the client's next turn. Rejects if the client has disconnected, because it may repeat the request elsewhere. */
  async nextTurn(): Promise<void> {
    await this.client.nextTurn();
    if (this.client.isClosed) throw new ClientGone("the client disconnected during its request");
  }

  /** Returns the request body in a turn of the client. The body may have waited in the stream, for example during a sign-in. */
  async body(): Promise<Buffer> {
    const body = await this.#readBody();
    if (!this.client.hasTime(body.length)) await this.nextTurn();
    return body;
  }

  /** Reads the request body. It refuses a body that exceeds the size limits, so it never holds more than they allow. */
  #readBody(): Promise<Buffer> {
    const { limits } = this.server;
    const { request, response } = this;
    const encoding = this.header("content-encoding") ?? "identity";
    if (encoding !== "identity")
      throw problem("MEDIATYPE", `Content-Encoding ${encoding} is not supported; send the body without encoding`);
    if (Number(this.header("content-length") ?? 0) > limits.bodyBytesMax) throw tooLarge(limits.bodyBytesMax);
    if (request.destroyed) throw new ClientGone("the client disconnected during its request");
    if (/^100-continue$/i.test(this.header("expect") ?? "")) response.writeContinue();
    return new Promise((resolve, reject) => {
      // The body grows in one buffer, because a list of one-byte chunks would take 190 times its counted size.
      let body = Buffer.alloc(0);
      let length = 0;
      const refuse = (problem: HttpProblem): void => {
        // Discard the rest until the connection is closed after the response.
        request.removeAllListeners("data").resume();
        reject(problem);
      };
      request.on("data", (chunk: Buffer) => {
        if (length + chunk.length > body.length)
          body = Buffer.concat([body], Math.max(length + chunk.length, 2 * length));
        length += chunk.copy(body, length);
        this.#holdBody(chunk.length);
        if (length > limits.bodyBytesMax) refuse(tooLarge(limits.bodyBytesMax));
      });
      request.once("end", () => {
        // After a timeout, the client has been told that its request was not applied.
        if (request.socket.writable) resolve(body.subarray(0, length));
        else reject(new ClientGone("the connection was closed during the request"));
      });
      request.once("error", (cause) => reject(new ClientGone("the client disconnected during its request", { cause })));
      request.once("close", () => reject(new ClientGone("the client disconnected during its request")));
    });
  }

  /** Reads and validates a JSON body. Refuses other content types, because HTML forms of any site can send those. */
  async json<T>(schema: SchemaOf<T>): Promise<T> {
    if (this.contentType !== "application/json")
      throw problem("MEDIATYPE", "send the body as JSON, with Content-Type: application/json");
    const body = await this.body();
    // The request keeps its values until it is answered, and they can take much more memory than their text.
    this.#holdBody(VALUE_BYTES * countValues(body));
    if (this.client.isClosed) throw new ClientGone("the client disconnected during its request");
    return parseJson(body, schema);
  }

  /**
   * Throws if the request has a content type other than JSON. Routes without a body use this to refuse HTML forms, which always
   * send a content type.
   */
  refuseForms(): void {
    if (this.contentType !== "" && this.contentType !== "application/json")
      throw problem("MEDIATYPE", "send no body, or a JSON body with Content-Type: application/json");
  }

  send(status: number, contentType: string, body: string | Uint8Array, headers: Headers = {}): void {
    const { response } = this;
    if (response.headersSent || response.destroyed) return;
    const bytes = typeof body === "string" ? Buffer.from(body, "utf8") : body;
    // An unread rest of the body would be parsed as the next request.
    const isUnread = !this.request.complete && hasBody(this.request);
    const close = this.server.isClosing() || isUnread ? { Connection: "close" } : {};
    // A pipelined response has no socket until the responses before it are sent.
    if (response.socket !== null) this.reserveMemory(bytes.length);
    if (this.client.isClosed) return;
    const { ageMs } = this.server.replica;
    const bodiless = status === 204 || status === 304;
    response.writeHead(status, {
      ...STANDARD_HEADERS,
      "Quorate-Epoch": this.server.replica.epoch.epoch,
      ...(ageMs === undefined ? {} : { "Quorate-Age-Ms": ageMs }),
      ...headers,
      ...(bodiless ? {} : { "Content-Type": contentType, "Content-Length": bytes.length }),
      ...close,
    });
    response.end(bodiless ? undefined : bytes);
  }

  sendJson(status: number, body: object, headers: Headers = {}): void {
    this.#sendValue(status, "application/json", body, headers);
  }

  #sendValue(status: number, contentType: string, body: object, headers: Headers): void {
    if (this.client.isClosed) return;
    const bytes = this.encode(body);
    if (bytes !== undefined) this.send(status, contentType, bytes, headers);
  }

  sendText(status: number, text: string, headers: Headers = {}): void {
    this.send(status, "text/plain; charset=utf-8", text, headers);
  }

  sendProblem({ problem, headers }: HttpProblem): void {
    this.#sendValue(problem.status, "application/problem+json", problem, headers);
  }

  /** Sends the headers of a response whose body follows piece by piece. */
  beginStream(contentType: string): void {
    this.response.writeHead(200, { ...STANDARD_HEADERS, "Content-Type": contentType, "X-Accel-Buffering": "no" });
    this.response.flushHeaders();
  }
}

/**
 * A schema, or a function that selects the schema for a given value. The function is for a body with several possible forms:
 * validation errors then name the fields of the form that the client has used.
 */
export type SchemaOf<T> = z.ZodType<T> | ((value: unknown) => z.ZodType<T>);

export function parseJson<T>(bytes: Buffer, schema: SchemaOf<T>): T {
  if (!isUtf8(bytes)) throw badRequest("the JSON is not UTF-8; send other bytes as base64");
  // Each value takes at least one byte.
  if (bytes.length > VALUES_MAX) countValues(bytes);
  let value: unknown;
  try {
    value = parseUntrustedJson(bytes.toString("utf8"));
  } catch (error) {
    throw badRequest(`the body is not JSON: ${(error as Error).message}`);
  }
  const parsed = (typeof schema === "function" ? schema(value) : schema).safeParse(value);
  if (parsed.success) return parsed.data;
  const issues = parsed.error.issues.slice(0, 3).map(({ path, message }) => {
    const place = path.map(String).join(".");
    return place === "" ? message : `${place}: ${message}`;
  });
  throw badRequest(`the JSON does not match the schema in /openapi.json: ${issues.join("; ").slice(0, 500)}`);
}

/** Returns the approximate number of values in a JSON text, without parsing it. Throws if the text has too many values. */
function countValues(json: Buffer): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) at += byte === BACKSLASH ? 1 : 0;
    // Each value but the outermost one follows one of these bytes.
    else if (byte === COMMA || byte === BRACKET || byte === BRACE) count++;
  }
  if (count > VALUES_MAX)
    throw problem("TOOLARGE", `the JSON has ${count} values; send at most ${VALUES_MAX} in one request`);
  return count;
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}

function asText(bytes: Uint8Array, name: string): string {
  if (!isUtf8(bytes)) throw badRequest(`${name} is not UTF-8`);
  return Buffer.from(bytes).toString("utf8");
}

function wholeNumber(text: string, name: string, min: number): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(value) || value < min)
    throw badRequest(`${name} is ${JSON.stringify(text.slice(0, 20))}; use a whole number of at least ${min}`);
  return value;
}

function tooLarge(max: number): HttpProblem {
  return problem("TOOLARGE", `the body is larger than ${max} bytes; send less at once`);
}
