// A client for tests. Requests and responses are the JSON of the gateway, except that keys and values are texts.
import type { SessionOptions } from "node:http2";
import { atEnd } from "@quorate/test-kit";
import protojson from "protobufjs/ext/protojson.js";
import { type EtcdAddress, EtcdClient } from "../src/wire/client.ts";
import { METHODS } from "../src/wire/schema.ts";

// biome-ignore lint/suspicious/noExplicitAny: tests compare whole responses
export type Json = any;

const isBytes = (field: string, method: string): boolean =>
  ["key", "value", "range_end", "keys"].includes(field) ||
  (field === "name" && /Lock|Campaign|Proclaim|Resign|Leader|Observe/.test(method));

function convert(json: Json, method: string, from: BufferEncoding, to: BufferEncoding, field = ""): Json {
  if (Array.isArray(json)) return json.map((item) => convert(item, method, from, to, field));
  if (typeof json === "string") return isBytes(field, method) ? Buffer.from(json, from).toString(to) : json;
  if (typeof json !== "object") return json;
  return Object.fromEntries(
    Object.entries(json).map(([name, value]) => [name, convert(value, method, from, to, name)]),
  );
}

export interface TestStream {
  send(request: Json): void;
  /**
   * Resolves with the next response, or with undefined if the stream has ended normally. Rejects with the status if the stream
   * has failed.
   */
  next(): Promise<Json>;
  cancel(): void;
}

export class TestClient {
  readonly raw: EtcdClient;

  private constructor(raw: EtcdClient) {
    this.raw = raw;
  }

  /** Connects a test client to an etcd endpoint. The connection closes when the test ends. */
  static async connect(
    url: string,
    options: Omit<EtcdAddress, "url"> = {},
    http2?: SessionOptions,
  ): Promise<TestClient> {
    const raw = await EtcdClient.connect({ url, ...options }, http2);
    atEnd(() => raw.close());
    return new TestClient(raw);
  }

  async call(method: string, request: Json = {}): Promise<Json> {
    return responseOf(method, await this.raw.call(method, requestOf(method, request)));
  }

  /** Calls a method, and resolves with its response, or with `{ code, message }` if it fails. */
  attempt(method: string, request: Json = {}): Promise<Json> {
    return this.call(method, request).catch(({ code, message }) => ({ code, message }));
  }

  open(method: string, first: Json, isOnlyRequest = false): TestStream {
    const { cancel, responses, send } = this.raw.open<object>(method, requestOf(method, first), isOnlyRequest);
    return {
      cancel,
      send: (request) => send(requestOf(method, request)),
      next: async () => {
        const { value } = await responses.next();
        return value && responseOf(method, value);
      },
    };
  }

  /** Opens an etcd watch, and resolves with its stream of responses when the server has confirmed the watch. */
  async watch(create: Json): Promise<TestStream> {
    const stream = this.open("Watch", { create_request: create });
    const { canceled, cancel_reason: reason } = await stream.next();
    if (canceled === true) throw new Error(reason);
    return stream;
  }

  /** Writes a key, and resolves with the new revision. */
  async put(key: string, value = "", more: Json = {}): Promise<number> {
    return Number((await this.call("Put", { key, value, ...more })).header.revision);
  }

  async values(key = "\0", end = "\0"): Promise<string[]> {
    const { kvs = [] } = await this.call("Range", { key, range_end: end });
    return kvs.map(({ value = "" }: Json) => value);
  }
}

/**
 * Calls a method through the JSON gateway, and resolves with the first response, or with `{ code, message }`. `ids` selects
 * whether lease ids are sent as strings or as numbers, because clients use both forms.
 */
export async function postToGateway(
  url: string,
  method: string,
  request: Json,
  ids: "strings" | "numbers",
): Promise<Json> {
  const text = JSON.stringify(convert(request, method, "latin1", "base64"));
  const body = ids === "strings" ? text : text.replace(/("(?:ID|TTL|lease)":)"(-?\d+)"/g, "$1$2");
  const response = await fetch(url + METHODS.get(method)!.gatewayPaths[0], { method: "POST", body });
  const json: Json = await response.json();
  return response.ok ? convert(json.result ?? json, method, "base64", "latin1") : { ...json, status: response.status };
}

export const EVERYTHING = { key: "\0", range_end: "\0" };

const requestOf = (method: string, json: Json): object =>
  protojson.fromJson(METHODS.get(method)!.request, convert(json, method, "latin1", "base64"));

const responseOf = (method: string, message: object): Json =>
  convert(protojson.toJson(METHODS.get(method)!.response, message), method, "base64", "latin1");

/** Reads responses from a watch until they contain at least `count` events, and returns these events. */
export async function eventsOf(stream: TestStream, count: number): Promise<Json[]> {
  const events: Json[] = [];
  while (events.length < count) {
    const response = await stream.next();
    if (response.canceled === true) throw new Error(`the watch has ended: ${JSON.stringify(response)}`);
    for (const event of response.events ?? []) events.push(event);
  }
  return events;
}
