// Subscriptions of the clients of this server: channels, patterns and shard channels.
//
// Every replica delivers the messages of each commit to its own clients, so all clients see them in the same order. The replicas
// tell each other how many subscribers they have, by messages on a channel of their own.
import {
  type ByteString,
  bytesOf,
  CommandError,
  globOf,
  type KeyChange,
  type Message,
  PATTERN_BYTES_MAX,
  RecentChanges,
  textOf,
  utf8,
} from "@quorate/machine";
import { z } from "zod";
import type { RunningReplica } from "../../running-replica.ts";
import { keyEventsOf } from "./key-events.ts";
import { bulk } from "./replies.ts";
import { type Protocol, writePush } from "./resp-writer.ts";

export type SubscriptionKind = "channel" | "pattern" | "shard";

export interface Subscriber {
  readonly protocol: Protocol;
  /** Sends a complete push message. */
  push(text: ByteString): void;
}

/** Clients can publish here too. So the content is checked, and decides about nothing but numbers in replies. */
const COUNTS_CHANNEL = "\0quorate:subscribers";
const COUNTS_DELAY_MS = 20;
const RETRY_MS = 1000;
/** A replica answers a greeting in about two commits. */
const GREETING_MS = 100;
const KEY_EVENTS = "__key";
const ALL_KEY_EVENTS = "AKE";

const subscribers = z.number().int().nonnegative();
const countsOfKind = z.record(z.string(), subscribers);
const countsMessage = z.object({
  member: z.string(),
  /** The replica asks the others for their numbers. */
  asks: z.boolean(),
  counts: z.object({
    channel: countsOfKind,
    pattern: z.record(z.string().max(PATTERN_BYTES_MAX), subscribers),
    shard: countsOfKind,
  }),
});
type Counts = z.infer<typeof countsMessage>["counts"];
type Topics = Map<ByteString, Set<Subscriber>>;

/** Memory of a subscription, roughly. A compiled pattern takes much more than its text. */
const bytesOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  512 + name.length * (kind === "pattern" ? 256 : 8);

export class Subscriptions {
  readonly #replica: RunningReplica;
  readonly #topics: Readonly<Record<SubscriptionKind, Topics>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  readonly #ofClient = new Map<Subscriber, Record<SubscriptionKind, Set<ByteString>>>();
  readonly #matchers = new Map<ByteString, (text: ByteString) => boolean>();
  /** Numbers of subscribers on other replicas. */
  readonly #others = new Map<string, Counts>();
  readonly #stopListening: () => void;
  #stopKeyEvents: (() => void) | undefined;
  readonly #bytesMax: number;
  #bytes = 0;
  #keyEvents: string | undefined;
  #telling: NodeJS.Timeout | undefined;
  #greeting: Promise<void> | undefined;

  /** `bytesMax` limits the memory of all subscriptions. */
  constructor(replica: RunningReplica, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#replica = replica;
    this.#stopListening = replica.onMessages((messages) => {
      for (const message of messages) {
        if (message.channel === COUNTS_CHANNEL) this.#receiveCounts(message.message);
        else this.#deliver(message);
      }
    });
  }

  close(): void {
    this.#stopListening();
    this.#stopKeyEvents?.();
    clearTimeout(this.#telling);
  }

  add(client: Subscriber, kind: SubscriptionKind, name: ByteString): void {
    if (this.#ofClient.get(client)?.[kind].has(name) === true) return;
    const bytes = bytesOfSubscription(kind, name);
    if (this.#bytes + bytes > this.#bytesMax)
      throw new CommandError(`ERR subscriptions exceed the limit of ${this.#bytesMax} bytes; use another replica`);
    // Throws if the pattern is too long.
    if (kind === "pattern" && !this.#matchers.has(name)) this.#matchers.set(name, globOf(name));
    let own = this.#ofClient.get(client);
    if (own === undefined) {
      own = { channel: new Set(), pattern: new Set(), shard: new Set() };
      this.#ofClient.set(client, own);
    }
    own[kind].add(name);
    this.#bytes += bytes;
    const clients = this.#topics[kind].get(name);
    if (clients === undefined) this.#topics[kind].set(name, new Set([client]));
    else clients.add(client);
    if (kind !== "shard" && (name.startsWith(KEY_EVENTS) || this.#keyEvents !== undefined)) this.#listenToKeyEvents();
    this.#tellLater(COUNTS_DELAY_MS);
  }

  remove(client: Subscriber, kind: SubscriptionKind, name: ByteString): void {
    if (this.#ofClient.get(client)?.[kind].delete(name) !== true) return;
    const clients = this.#topics[kind].get(name)!;
    clients.delete(client);
    this.#bytes -= bytesOfSubscription(kind, name);
    if (clients.size === 0) {
      this.#topics[kind].delete(name);
      if (kind === "pattern") this.#matchers.delete(name);
    }
    this.#tellLater(COUNTS_DELAY_MS);
  }

  /** The client has disconnected, or was reset. */
  removeAll(client: Subscriber): void {
    for (const kind of ["channel", "pattern", "shard"] as const)
      for (const name of this.of(client, kind)) this.remove(client, kind, name);
    this.#ofClient.delete(client);
  }

  has(client: Subscriber): boolean {
    return this.countOf(client, "channel") + this.countOf(client, "shard") > 0;
  }

  get isEmpty(): boolean {
    return this.#ofClient.size === 0;
  }

  of(client: Subscriber, kind: SubscriptionKind): readonly ByteString[] {
    return [...(this.#ofClient.get(client)?.[kind] ?? [])];
  }

  /** The number that Redis reports to a client after each change. */
  countOf(client: Subscriber, kind: SubscriptionKind): number {
    const own = this.#ofClient.get(client);
    if (own === undefined) return 0;
    return kind === "shard" ? own.shard.size : own.channel.size + own.pattern.size;
  }

  /** Subscribers on all replicas by name, for names with subscribers. */
  counts(kind: SubscriptionKind): ReadonlyMap<ByteString, number> {
    const counts = new Map<ByteString, number>();
    const add = (name: ByteString, count: number): void => void counts.set(name, (counts.get(name) ?? 0) + count);
    for (const [name, clients] of this.#topics[kind]) add(name, clients.size);
    const up = new Set(this.#replica.status().members.flatMap((member) => (member.up ? member.name : [])));
    for (const [member, other] of this.#others)
      if (up.has(member)) for (const [name, count] of Object.entries(other[kind])) add(name, count);
    return counts;
  }

  /** How many clients of all replicas get a message on this channel. */
  receivers(channel: ByteString, isSharded: boolean): number {
    if (isSharded) return this.counts("shard").get(channel) ?? 0;
    let count = this.counts("channel").get(channel) ?? 0;
    for (const [pattern, subscribers] of this.counts("pattern"))
      if ((this.#matchers.get(pattern) ?? globOf(pattern))(channel)) count += subscribers;
    return count;
  }

  /** `beginning` is that of the patterns that count. */
  #deliver({ channel, isSharded, message }: Message, beginning = ""): void {
    if (isSharded) {
      this.#send(this.#topics.shard.get(channel), ["smessage", channel, message]);
      return;
    }
    this.#send(this.#topics.channel.get(channel), ["message", channel, message]);
    for (const [pattern, matches] of this.#matchers)
      if (pattern.startsWith(beginning) && matches(channel))
        this.#send(this.#topics.pattern.get(pattern), ["pmessage", pattern, channel, message]);
  }

  #deliverKeyEvents(changes: readonly KeyChange[] | undefined): void {
    const isChosen = this.#keyEvents !== undefined;
    for (const change of changes ?? [])
      for (const [channel, message] of keyEventsOf(change, this.#keyEvents ?? ALL_KEY_EVENTS))
        this.#deliver({ channel, message, isSharded: false }, isChosen ? "" : KEY_EVENTS);
  }

  #listenToKeyEvents(): void {
    this.#stopKeyEvents ??= RecentChanges.of(this.#replica).listen((changes) => this.#deliverKeyEvents(changes));
  }

  /** The value of `notify-keyspace-events`, once it was set. */
  chooseKeyEvents(flags: string): void {
    this.#keyEvents = flags;
    if (!this.isEmpty) this.#listenToKeyEvents();
  }

  /** Encodes the message once for all clients with the same protocol. */
  #send(clients: ReadonlySet<Subscriber> | undefined, words: readonly ByteString[]): void {
    if (clients === undefined) return;
    const texts: Partial<Record<Protocol, ByteString>> = {};
    for (const client of [...clients]) {
      const { protocol } = client;
      client.push((texts[protocol] ??= writePush(words.map(bulk), protocol)));
    }
  }

  /** Resolves when the numbers of the other replicas are known. */
  greet(): Promise<void> {
    this.#greeting ??= new Promise((resolve) => {
      this.#tell(true);
      setTimeout(resolve, GREETING_MS);
    });
    return this.#greeting;
  }

  #tellLater(delayMs: number): void {
    this.#telling ??= setTimeout(() => {
      this.#telling = undefined;
      this.#tell(false);
    }, delayMs).unref();
  }

  /** Tells the other replicas the numbers of this one. */
  #tell(asks: boolean): void {
    const sizes = (topics: Topics) => Object.fromEntries([...topics].map(([name, clients]) => [name, clients.size]));
    const { channel, pattern, shard } = this.#topics;
    const counts: Counts = { channel: sizes(channel), pattern: sizes(pattern), shard: sizes(shard) };
    const text = JSON.stringify({ member: this.#replica.name, asks, counts });
    const words = ["PUBLISH", COUNTS_CHANNEL, utf8(text)].map(bytesOf);
    this.#replica.submit({ words, user: "", notAfter: this.#replica.now() + RETRY_MS }, ({ kind }) => {
      if (kind !== "reply") this.#tellLater(RETRY_MS);
    });
  }

  #receiveCounts(text: ByteString): void {
    const parsed = countsMessage.safeParse(parseJson(textOf(text) ?? ""));
    if (!parsed.success || parsed.data.member === this.#replica.name) return;
    const { asks, counts, member } = parsed.data;
    if (!this.#replica.genesis.members.some(({ name }) => name === member)) return;
    this.#others.set(member, counts);
    if (asks && this.#ofClient.size > 0) this.#tell(false);
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
