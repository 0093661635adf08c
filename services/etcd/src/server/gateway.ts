// etcd's JSON gateway: the methods of gRPC as POST requests. A stream is a sequence of JSON objects in both directions.
import { parseUntrustedJson } from "@quorate/machine";
import protojson from "protobufjs/ext/protojson.js";
import { decodeRequest, type RequestLimits, tooManyFields } from "../wire/decode.ts";
import { Collector, type Splitter } from "../wire/frames.ts";
import type { Method } from "../wire/schema.ts";
import { CODES, Status } from "../wire/status.ts";
import type { ListFrame, ListSize, Protocol } from "./call.ts";
import type { BodyStream, HttpExchange } from "./exchange.ts";

const JSON_TYPE = "application/json";

const HTTP_STATUSES: ReadonlyMap<number, number> = new Map([
  [CODES.CANCELED, 499],
  [CODES.INVALID, 400],
  [CODES.NOTFOUND, 404],
  [CODES.DENIED, 403],
  [CODES.EXHAUSTED, 429],
  [CODES.PRECONDITION, 400],
  [CODES.OUTOFRANGE, 400],
  [CODES.UNIMPLEMENTED, 501],
  [CODES.UNAVAILABLE, 503],
  [CODES.UNAUTHENTICATED, 401],
]);

export function sendText({ begin, stream }: HttpExchange, status: number, type: string, text: string): void {
  begin(status, type);
  stream.write(Buffer.from(text));
  stream.end();
}

export const sendJson = (exchange: HttpExchange, status: number, body: object): void =>
  sendText(exchange, status, JSON_TYPE, JSON.stringify(body));

export const sendError = (exchange: HttpExchange, { code, message }: Status): void =>
  sendJson(exchange, HTTP_STATUSES.get(code) ?? 500, { code, message });

export class Gateway implements Protocol {
  readonly format = "json";
  readonly stream: BodyStream;
  readonly splitter: Splitter;
  readonly limits: RequestLimits;
  readonly #exchange: HttpExchange;
  readonly #method: Method;
  #hasBegun = false;

  constructor(exchange: HttpExchange, method: Method, limits: RequestLimits) {
    this.#exchange = exchange;
    this.stream = exchange.stream;
    this.splitter = new ObjectSplitter(limits);
    this.limits = limits;
    this.#method = method;
  }

  decode(bytes: Buffer): readonly [unknown, number] {
    const { request } = this.#method;
    const message = protojson.fromJson(request, parseExactly(bytes.toString(), this.limits), {
      ignoreUnknownFields: true,
    });
    // The handlers then get the same types as from gRPC.
    const encoded = request.encode(message).finish();
    return [decodeRequest(request, encoded, this.limits), encoded.length];
  }

  encodeList(field: string, items: readonly object[]): Uint8Array {
    const list: unknown = protojson.toJson(this.#method.response, { [field]: items })[field];
    return Buffer.from(JSON.stringify(list).slice(1, -1));
  }

  encode(message: object, list?: ListSize): ListFrame {
    this.#begin(200);
    const [before, after] = this.#method.isStream ? ['{"result":', "}\n"] : ["", ""];
    const json = JSON.stringify(protojson.toJson(this.#method.response, message));
    if (list === undefined) return [Buffer.from(before + json + after)];
    // A response with a list has a header, so a comma belongs between them.
    return [Buffer.from(`${before}${json.slice(0, -1)},"${list.field}":[`), COMMA, Buffer.from(`]}${after}`)];
  }

  finish(error: Status | undefined): void {
    if (error === undefined) this.#begin(200);
    else {
      const { code, message } = error;
      const body = this.#method.isStream ? { error: { code, message } } : { code, message };
      const text = JSON.stringify(body) + (this.#hasBegun ? "\n" : "");
      this.#begin(HTTP_STATUSES.get(code) ?? 500);
      this.stream.write(Buffer.from(text));
    }
    this.stream.end();
  }

  #begin(status: number): void {
    if (!this.#hasBegun) this.#exchange.begin(status, JSON_TYPE);
    this.#hasBegun = true;
  }
}

/**
 * Matches a string or a number in JSON text. The closing quote is optional, so that an unterminated string matches too. Otherwise
 * the search would fail at the end of the text and start again at each escaped quote, which would take quadratic time.
 */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"?|[-\d][\d.eE+-]*/gs;
/** The number of JSON values that a request may have for each field that the limit `fieldsMax` allows. */
const VALUES_PER_FIELD = 2;
const LONG_INTEGER = /^-?[1-9]\d{15,}$/;

/**
 * Parses JSON, and returns long integers as strings so that they stay exact. `JSON.parse` would round integers above 2^53, such
 * as lease IDs.
 */
function parseExactly(text: string, { fieldsMax }: RequestLimits) {
  if (!/\d{16}/.test(text)) return parseUntrustedJson(text);
  let exact = "";
  let end = 0;
  let tokens = 0;
  for (const { 0: token, index } of text.matchAll(STRING_OR_NUMBER)) {
    // The splitter counts only the values that follow a separator. Each of them can have a name.
    if (++tokens > 2 * VALUES_PER_FIELD * fieldsMax) throw tooManyFields(fieldsMax);
    if (!LONG_INTEGER.test(token)) continue;
    exact += `${text.slice(end, index)}"${token}"`;
    end = index + token.length;
  }
  return parseUntrustedJson(exact + text.slice(end));
}

const COMMA = Buffer.from(",");
const [QUOTE, BACKSLASH, OPEN, CLOSE, SPACE, LIST] = Buffer.from('"\\{} [');

/**
 * A splitter that divides a request body into JSON objects by matching their braces. The parser checks the rest. A body without
 * an object counts as `{}`.
 */
class ObjectSplitter implements Splitter {
  readonly #limits: RequestLimits;
  readonly #rest = new Collector();
  #depth = 0;
  #values = 0;
  #place: "structure" | "string" | "escape" = "structure";
  #hasObject = false;

  constructor(limits: RequestLimits) {
    this.#limits = limits;
  }

  push(chunk: Buffer): Buffer[] {
    const objects: Buffer[] = [];
    let length = this.#rest.bytes.length;
    this.#rest.add(chunk);
    for (let at = 0; at < chunk.length; at++) {
      // Room for the largest request in base64.
      if (++length > 2 * this.#limits.bytesMax) throw new Status("INVALID", "etcdserver: request is too large");
      if (!this.#endsObject(chunk[at]!)) continue;
      objects.push(this.#rest.take(length));
      [length, this.#values, this.#hasObject] = [0, 0, true];
    }
    return objects;
  }

  end(): Buffer[] {
    if (this.#depth > 0) throw new Status("INVALID", "the request is malformed: the body ends inside an object");
    return this.#hasObject ? [] : [Buffer.from("{}")];
  }

  #endsObject(byte: number): boolean {
    // Each value but the outermost one follows one of these bytes.
    const precedesValue = this.#place === "structure" && (byte === OPEN || byte === LIST || byte === COMMA[0]);
    if (precedesValue && ++this.#values > VALUES_PER_FIELD * this.#limits.fieldsMax)
      throw tooManyFields(this.#limits.fieldsMax);
    if (this.#place === "escape") this.#place = "string";
    else if (this.#place === "string")
      this.#place = byte === BACKSLASH ? "escape" : byte === QUOTE ? "structure" : "string";
    else if (byte === OPEN) this.#depth++;
    else if (this.#depth === 0 && byte > SPACE!)
      throw new Status("INVALID", "the request is malformed: send an object of JSON");
    else if (byte === QUOTE) this.#place = "string";
    else if (byte === CLOSE) return --this.#depth === 0;
    return false;
  }
}
