// ACL LOG: the refused commands and sign-ins of this replica's clients, newest first.
import { type ByteString, copyOf, type Denial, type Reply } from "@quorate/machine";
import { array, bulk, integer, map } from "./replies.ts";

export interface Refused {
  readonly reason: Denial["reason"] | "auth";
  readonly object: ByteString;
  readonly user: ByteString;
  readonly context: "toplevel" | "multi";
}

interface Entry extends Refused {
  readonly id: number;
  readonly count: number;
  readonly client: ByteString;
  /** When the entry was created, as Unix time in milliseconds. `updatedAt` is when it was last updated. */
  readonly createdAt: number;
  readonly updatedAt: number;
}

/**
 * How many of the newest ACL LOG entries are searched for a duplicate when a command or sign-in is refused. As in Redis, if one
 * of them is recent and describes the same refusal, its count increases and no entry is added.
 */
const COMPARED_ENTRIES = 10;
const RECENT_MS = 60_000;
const TEXT_BYTES_MAX = 1024;

export class Denials {
  #entries: Entry[] = [];
  #nextId = 0;

  /** Records a refused command or sign-in. `client` is the client's line of CLIENT LIST. */
  add(refused: Refused, client: ByteString, now: number, entriesMax: number): void {
    const [object, user] = [refused.object, refused.user].map((text) => copyOf(text.slice(0, TEXT_BYTES_MAX)));
    const entry = { ...refused, object: object!, user: user!, client, updatedAt: now };
    const at = this.#entries
      .slice(0, COMPARED_ENTRIES)
      .findIndex((each) => now - each.updatedAt < RECENT_MS && FIELDS.every((field) => each[field] === entry[field]));
    const [before = { id: this.#nextId++, count: 0, createdAt: now }] = at < 0 ? [] : this.#entries.splice(at, 1);
    this.#entries.unshift({ ...entry, id: before.id, count: before.count + 1, createdAt: before.createdAt });
    this.#entries.length = Math.min(this.#entries.length, entriesMax);
  }

  reset(): void {
    this.#entries = [];
  }

  newest(count: number, now: number): Reply {
    return array(
      this.#entries.slice(0, count).map((entry) =>
        map({
          count: integer(entry.count),
          reason: bulk(entry.reason === "all-keys" ? "key" : entry.reason),
          context: bulk(entry.context),
          object: bulk(entry.object),
          username: bulk(entry.user),
          "age-seconds": { kind: "double", value: (now - entry.updatedAt) / 1000 },
          "client-info": bulk(entry.client),
          "entry-id": integer(entry.id),
          "timestamp-created": integer(entry.createdAt),
          "timestamp-last-updated": integer(entry.updatedAt),
        }),
      ),
    );
  }
}

const FIELDS = ["reason", "object", "user", "context"] as const;
