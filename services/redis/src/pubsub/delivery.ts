// Delivers one tenant's part of one commit: first the keyspace notifications, and then the published messages. A replay uses the same
// code, so a subscriber gets the same messages in both ways.
import {
  type ByteString,
  keyEventsIn,
  type Message,
  type Publication,
  tenantPrefix,
  withoutTenant,
} from "@quorate/machine";
import { encodeCommand } from "../module/resp.ts";
import type { SubscriptionKind } from "../module/subscribers/totals.ts";
import { ALL_KEY_EVENTS, KEY_CHANNELS, keyEventsOf } from "./key-events.ts";
import type { Subscriber, SubscriberLink } from "./subscriber.ts";

/** The approximate memory of a published message, and of a page of key changes, in addition to its texts. */
const MESSAGE_BYTES = 100;
const PAGE_BYTES = 48;
/** The work after which a delivery yields, in characters compared with patterns, or in bytes sent. */
const STEP_SIZE = 16 * 1024;

export type Steps = Generator<undefined, void>;

/** A compiled pattern. It takes a channel without the prefix of its tenant. */
export type Matcher = (channel: ByteString) => boolean;

/** The subscriptions that a delivery concerns: all of one tenant, or those of one client. Names have the prefix of the tenant. */
export interface Audience {
  subscribersOf(kind: SubscriptionKind, name: ByteString): Iterable<Subscriber> | undefined;
  matchers(): Iterable<readonly [pattern: ByteString, matches: Matcher]>;
}

/** One tenant's part of a commit. */
export interface Part extends Pick<Publication, "index" | "keyEventFlags" | "messages"> {
  /** The pages of key changes. There are none if the audience wants no notifications. */
  readonly changes: readonly ByteString[];
}

export const bytesOfMessages = (messages: readonly Message[]): number =>
  messages.reduce((sum, { channel, message }) => sum + MESSAGE_BYTES + channel.length + message.length, 0);

export const bytesOfChanges = (pages: readonly ByteString[]): number =>
  pages.reduce((sum, page) => sum + PAGE_BYTES + page.length, 0);

export class Delivery {
  readonly #audience: Audience;
  readonly #part: Part;
  readonly #isReplay: boolean;
  /** The links that have got messages of this commit. */
  readonly #reached = new Set<SubscriberLink>();

  constructor(audience: Audience, part: Part, isReplay: boolean) {
    this.#audience = audience;
    this.#part = part;
    this.#isReplay = isReplay;
  }

  *steps(): Steps {
    const { changes, index, keyEventFlags, messages } = this.#part;
    for (const change of keyEventsIn(changes)) {
      const prefix = tenantPrefix(change.database);
      // The parameter does not concern tenants.
      const chosen = prefix === "" ? keyEventFlags : undefined;
      const beginning = chosen === undefined ? prefix + KEY_CHANNELS : "";
      for (const [channel, message] of keyEventsOf(change, chosen ?? ALL_KEY_EVENTS))
        yield* this.#publish({ channel: prefix + channel, message, isSharded: false }, beginning, change.key);
      yield;
    }
    for (const message of messages) {
      yield* this.#publish(message, "");
      yield;
    }
    for (const link of this.#reached) {
      link.sendPosition(index);
      yield;
    }
  }

  /** Patterns that do not start with `beginning` are ignored. With a `key`, only clients that may read it get the message. */
  *#publish({ channel, isSharded, message }: Message, beginning: ByteString, key?: ByteString): Steps {
    const shown = withoutTenant(channel);
    if (isSharded) return yield* this.#send("shard", channel, ["smessage", shown, message], key);
    yield* this.#send("channel", channel, ["message", shown, message], key);
    let comparisons = 0;
    for (const [pattern, matches] of this.#audience.matchers()) {
      if (pattern.startsWith(beginning) && matches(shown))
        yield* this.#send("pattern", pattern, ["pmessage", withoutTenant(pattern), shown, message], key);
      comparisons += (pattern.length + 1) * (channel.length + 1);
      if (comparisons < STEP_SIZE) continue;
      comparisons = 0;
      yield;
    }
  }

  *#send(kind: SubscriptionKind, name: ByteString, words: readonly ByteString[], key?: ByteString): Steps {
    const clients = this.#audience.subscribersOf(kind, name);
    if (clients === undefined) return;
    const message = encodeCommand(words).slice(1);
    let bytes = 0;
    for (const client of clients) {
      const { link } = client;
      if (link !== undefined && !this.#isReplay && link.receivesAfter >= this.#part.index) continue;
      if (key !== undefined && !client.maySee(key)) continue;
      if (link !== undefined) this.#reached.add(link);
      client.deliver(message);
      bytes += message.length;
      if (bytes < STEP_SIZE) continue;
      bytes = 0;
      yield;
    }
  }
}
