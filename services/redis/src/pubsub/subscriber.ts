// What Pub/Sub needs of a client. The server implements these interfaces, so that this folder does not import the server.
import type { CommitIndex } from "@quorate/core";
import type { ByteString } from "@quorate/machine";
import type { SubscriptionKind } from "../module/subscribers/totals.ts";
import type { Holding } from "./subscriber-reports.ts";

export interface Subscriber {
  /** Reports have the changes of the client's subscriptions in the turns of the user `actor`. */
  readonly connection: { readonly actor: string };
  readonly link: SubscriberLink | undefined;
  /** Whether the client may learn of a change of this key. */
  maySee(key: ByteString): boolean;
  /** Sends a published message or a keyspace notification. It lacks its first byte, which depends on the version of RESP. */
  deliver(message: ByteString): void;
}

/** The link of a subscriber behind a proxy. Its position is the last commit whose messages it has got. */
export interface SubscriberLink {
  /** The link gets the messages of later commits as they are applied. Earlier ones belong to its replay. */
  receivesAfter: CommitIndex;
  /** How the state counts the link's subscriptions; undefined if the link has named no subscriber. */
  readonly holding: Holding | undefined;
  noteSubscription(kind: SubscriptionKind, name: ByteString, isOn: boolean): void;
  sendPosition(position: CommitIndex): void;
}
