// The Watch service: one stream of requests and responses for any number of watches.
import type { Reply } from "@quorate/machine";
import { isEmpty, type KeyRange, rangeOf, UNBOUNDED } from "../module/key-range.ts";
import { shortBound } from "../module/words.ts";
import { itemsIn, numberIn } from "../replies.ts";
import { openingWords, type Sink, type WatchEvent, type WatchStream } from "../watch/watches.ts";
import { numberOf, textOfBytes, type WatchCreateMessage, type WatchMessage } from "../wire/messages.ts";
import { CODES, Status, statusOf } from "../wire/status.ts";
import type { Client } from "./clients.ts";
import { type Context, messageOf } from "./handler.ts";

/** The watch ID in those responses of a Watch stream that concern no single watch. */
const NO_WATCH = -1;
const NOPUT = 0;
const NODELETE = 1;
const DELETE = 1;
/** The bytes that each open watch counts against the memory limit for clients, in addition to the bounds of its key range. */
const WATCH_BYTES = 1024;
const REPEAT_MS = 250;

/**
 * The names of the gRPC codes that appear in the cancel reason of a watch. Go's clients compare that reason with the text of a
 * gRPC error.
 */
const REASONS: ReadonlyMap<number, string> = new Map([
  [CODES.DENIED, "PermissionDenied"],
  [CODES.UNAUTHENTICATED, "Unauthenticated"],
]);
const reasonOf = ({ code, message }: Status): string =>
  REASONS.has(code) ? `rpc error: code = ${REASONS.get(code)} desc = ${message}` : message;

export async function watch(context: Context): Promise<never> {
  const { call } = context;
  call.readAhead();
  const stream = new ClientStream(context);
  for (let request = await call.next<WatchMessage>(); request !== undefined; request = await call.next<WatchMessage>())
    await stream.handle(request);
  // The watches outlast the requests, as those of the gateway must.
  return await call.unlessOver(new Promise<never>(() => {}));
}

export class ClientStream implements Sink<Uint8Array> {
  readonly user: string;
  readonly tenant: number;
  readonly format: string;
  readonly client: Client;
  readonly #context: Context;
  readonly #stream: WatchStream;
  /**
   * The open watches of this stream, keyed by their ID. Each has the bytes that it counts against the memory limit for clients,
   * and whether its client accepts responses that are split into fragments.
   */
  readonly #open = new Map<string, { readonly bytes: number; readonly takesFragments: boolean }>();
  #pages: Uint8Array[] = [];
  #nextId = 0;
  /** The highest revision in the header of any response that this stream has sent. */
  #revision = 0;

  constructor(context: Context) {
    const { call, caller, server } = (this.#context = context);
    ({ user: this.user, tenant: this.tenant } = caller);
    ({ format: this.format, client: this.client } = call);
    const stream = (this.#stream = server.watches.open(this));
    call.onOver(stream.close);
    call.onDrained(stream.resume);
  }

  get isCongested(): boolean {
    return this.#context.call.isCongested;
  }

  async handle({ cancelRequest, createRequest, progressRequest }: WatchMessage): Promise<void> {
    if (createRequest !== null) await this.#create(createRequest);
    else if (progressRequest !== null) this.#stream.requestProgress();
    else if (cancelRequest !== null) {
      const id = cancelRequest.watchId.toString();
      if (this.#stream.remove(id)) this.#cancel(id, this.#revision, {});
    }
  }

  encode(events: readonly WatchEvent[]): Uint8Array {
    const messages = events.map(({ after, before }) => ({
      type: after.version === 0 ? DELETE : 0,
      kv: messageOf(after),
      prevKv: before && messageOf(before),
    }));
    return this.#context.call.encodeList("events", messages);
  }

  add(page: Uint8Array): void {
    this.#pages.push(page);
    this.#context.call.hold(page.length);
  }

  /**
   * Sends the events that `add` has buffered to the client, as events of the watch `id`. If the client accepts a response in
   * fragments, each buffered page of events is sent as one fragment. All fragments are sent without a pause, because etcd's Go
   * client drops the fragments that it has received if any other response comes between them.
   */
  send(id: string, revision: number): void {
    const pages = this.#pages;
    if (pages.length === 0) return;
    this.discard();
    const groups = this.#open.get(id)?.takesFragments === true ? pages.map((page) => [page]) : [pages];
    for (const parts of groups) this.#respond(revision, { watchId: id, fragment: parts !== groups.at(-1) }, parts);
  }

  discard(): void {
    for (const page of this.#pages) this.#context.call.hold(-page.length);
    this.#pages = [];
  }

  progress(id: string | undefined, revision: number): void {
    this.#respond(revision, { watchId: id ?? NO_WATCH });
  }

  ended(id: string, reason: { readonly compacted: number } | { readonly error: string }): void {
    if ("compacted" in reason) this.#cancel(id, 0, { compactRevision: reason.compacted });
    else this.#cancel(id, this.#revision, { cancelReason: reasonOf(statusOf(reason.error)) });
  }

  async #create(request: WatchCreateMessage): Promise<void> {
    const { call } = this.#context;
    const key = shortBound(textOfBytes(request.key)) || UNBOUNDED;
    const range = rangeOf(key, shortBound(textOfBytes(request.rangeEnd)));
    const start = numberOf(request.startRevision);
    const refuse = (revision: number, cancelReason: string): void =>
      this.#respond(revision, { watchId: NO_WATCH, created: true, canceled: true, cancelReason });
    const opening = await this.#readOpening(range, start);
    if (opening instanceof Status) return refuse(this.#revision, reasonOf(opening));
    const revision = numberIn(itemsIn(opening)[0]);
    const wanted = request.watchId.toString();
    if (start < 0) return refuse(revision, "etcdserver: mvcc: required revision has been compacted");
    if (isEmpty(range)) return refuse(revision, "mvcc: watcher range is empty");
    if (wanted !== "0" && this.#stream.has(wanted))
      return refuse(revision, "mvcc: duplicate watch ID provided on the WatchStream");
    const id = wanted === "0" ? this.#newId() : wanted;
    const bytes = WATCH_BYTES + 2 * (key.length + (range.to?.length ?? 0));
    this.#open.set(id, { bytes, takesFragments: request.fragment });
    call.hold(bytes);
    this.#respond(revision, { watchId: id, created: true });
    const { filters, prevKv: wantsPrevious, progressNotify: wantsProgress } = request;
    const omitted = { omitsPuts: filters.includes(NOPUT), omitsDeletions: filters.includes(NODELETE) };
    this.#stream.add(id, { range, start, wantsPrevious, wantsProgress, ...omitted }, opening);
  }

  /**
   * Runs the initial read of a new watch, which checks the user's permission and returns the current revision. It retries
   * temporary errors. Other errors are returned instead of thrown, because throwing would end the gRPC stream, and etcd's Go
   * client would then close its other watches on that stream permanently.
   */
  async #readOpening(range: KeyRange, start: number): Promise<Reply | Status> {
    const { call, caller } = this.#context;
    for (;;) {
      try {
        return await caller.run(openingWords(range, start), start === 0 ? "newest" : "stale");
      } catch (error) {
        if (!(error instanceof Status)) throw error;
        if (error.code !== CODES.UNAVAILABLE && error.code !== CODES.EXHAUSTED) return error;
        await call.unlessOver(new Promise((resolve) => setTimeout(resolve, REPEAT_MS)));
      }
    }
  }

  #newId(): string {
    while (this.#stream.has(String(this.#nextId))) this.#nextId++;
    return String(this.#nextId++);
  }

  #cancel(id: string, revision: number, fields: object): void {
    this.#context.call.hold(-(this.#open.get(id)?.bytes ?? 0));
    this.#open.delete(id);
    this.#respond(revision, { watchId: id, canceled: true, ...fields });
  }

  #respond(revision: number, fields: object, parts?: readonly Uint8Array[]): void {
    const { call, server } = this.#context;
    this.#revision = Math.max(this.#revision, revision);
    call.send({ header: server.header(revision), ...fields }, parts && { field: "events", parts });
  }
}
