// Reads the etcd that an import copies. It connects again after a failure.
import { setTimeout } from "node:timers/promises";
import { UNBOUNDED } from "../module/key-range.ts";
import type { KeyValue } from "../replies.ts";
import { type EtcdAddress, EtcdClient } from "../wire/client.ts";
import { bytesOfText, type Int64, type KeyValueMessage, numberOf, textOfBytes } from "../wire/messages.ts";
import { CODES, Status } from "../wire/status.ts";

interface Header {
  readonly header: { readonly revision: Int64 };
}

interface WatchResponse {
  readonly canceled: boolean;
  readonly cancelReason: string;
  readonly compactRevision: Int64;
  readonly events: readonly { readonly kv: KeyValueMessage }[];
}

const ALL = { key: bytesOfText(UNBOUNDED), rangeEnd: bytesOfText(UNBOUNDED) };
const PAGE_KEYS_MAX = 1024;
const PAGE_BYTES = 2 * 1024 * 1024;
const ATTEMPTS = 30;
const RETRY_MS = 1000;
const LEASES_AT_ONCE = 64;

export const bytesOfKeys = (keys: readonly KeyValue[]): number =>
  keys.reduce((sum, { key, value }) => sum + key.length + value.length, 0);

const keyValueOf = ({ createRevision, key, lease, modRevision, value, version }: KeyValueMessage): KeyValue => ({
  key: textOfBytes(key),
  value: textOfBytes(value),
  createRevision: numberOf(createRevision),
  modRevision: numberOf(modRevision),
  version: numberOf(version),
  lease: lease.toString(),
});

/** Whether an error is temporary, so that a new connection with a new token may succeed. */
const isPassing = (error: unknown): boolean =>
  error instanceof Status && (error.code === CODES.UNAVAILABLE || error.code === CODES.UNAUTHENTICATED);

export class Source {
  readonly #address: EtcdAddress;
  #client: Promise<EtcdClient>;

  private constructor(address: EtcdAddress, client: EtcdClient) {
    this.#address = address;
    this.#client = Promise.resolve(client);
  }

  static async connect(address: EtcdAddress): Promise<Source> {
    return new Source(address, await EtcdClient.connect(address));
  }

  async summary(): Promise<{ readonly revision: number; readonly keys: number }> {
    const { count, header } = await this.#call<Header & { readonly count: Int64 }>("Range", {
      ...ALL,
      countOnly: true,
    });
    return { revision: numberOf(header.revision), keys: numberOf(count) };
  }

  async revision(): Promise<number> {
    return numberOf((await this.#call<Header>("Range", { key: ALL.key })).header.revision);
  }

  /** All keys at a revision, in order. */
  async *pages(revision: number): AsyncGenerator<readonly KeyValue[]> {
    type Page = { readonly kvs: readonly KeyValueMessage[]; readonly more: boolean };
    for (let key = ALL.key, limit = 16; ;) {
      const { kvs, more } = await this.#call<Page>("Range", { ...ALL, key, limit, revision });
      const page = kvs.map(keyValueOf);
      yield page;
      if (!more) return;
      key = bytesOfText(`${page.at(-1)!.key}\0`);
      limit = bytesOfKeys(page) < PAGE_BYTES ? Math.min(PAGE_KEYS_MAX, 2 * limit) : Math.ceil(limit / 2);
    }
  }

  /** Yields the events after a revision, in batches of whole revisions, until `signal` is aborted. A deletion has the version 0. */
  async *events(after: number, signal: AbortSignal): AsyncGenerator<readonly KeyValue[]> {
    for (let attempt = 1; !signal.aborted; attempt++) {
      const client = this.#client;
      let cancel = (): void => {};
      const onAbort = (): void => cancel();
      signal.addEventListener("abort", onAbort);
      try {
        const stream = (await client).open<WatchResponse>("Watch", {
          createRequest: { ...ALL, startRevision: after + 1 },
        });
        cancel = stream.cancel;
        if (signal.aborted) return;
        for await (const { canceled, cancelReason, compactRevision, events } of stream.responses) {
          if (numberOf(compactRevision) > 0) throw new Status("OUTOFRANGE", "the source has compacted the next events");
          if (canceled)
            throw new Status(/invalid auth token/.test(cancelReason) ? "UNAUTHENTICATED" : "UNKNOWN", cancelReason);
          const changes = events.map(({ kv }) => keyValueOf(kv));
          [after, attempt] = [changes.at(-1)?.modRevision ?? after, 0];
          if (changes.length > 0) yield changes;
        }
        throw new Status("UNAVAILABLE", "the source has ended the watch");
      } catch (error) {
        if (!signal.aborted) await this.#recover(client, error, attempt);
      } finally {
        signal.removeEventListener("abort", onAbort);
        cancel();
      }
    }
  }

  /**
   * Yields all leases of the etcd server, in batches. Each lease is its ID, its granted time to live, and its remaining time,
   * both in seconds.
   */
  async *leases(): AsyncGenerator<readonly (readonly [string, number, number])[]> {
    const { leases } = await this.#call<{ readonly leases: readonly { readonly ID: Int64 }[] }>("LeaseLeases", {});
    const timesOf = async ({ ID }: { readonly ID: Int64 }) => {
      const { TTL, grantedTTL } = await this.#call<Record<"TTL" | "grantedTTL", Int64>>("LeaseTimeToLive", { ID });
      // Add a second, because the source rounds the remaining time down, and a lease must not expire early.
      return [ID.toString(), numberOf(grantedTTL), Math.min(numberOf(grantedTTL), numberOf(TTL) + 1)] as const;
    };
    for (let at = 0; at < leases.length; at += LEASES_AT_ONCE) {
      const batch = await Promise.all(leases.slice(at, at + LEASES_AT_ONCE).map(timesOf));
      yield batch.filter(([, granted, left]) => granted > 0 && left >= 0);
    }
  }

  async close(): Promise<void> {
    (await this.#client.catch(() => undefined))?.close();
  }

  async #call<Response>(name: string, request: object): Promise<Response> {
    for (let attempt = 1; ; attempt++) {
      const client = this.#client;
      try {
        return await (await client).call<Response>(name, request);
      } catch (error) {
        await this.#recover(client, error, attempt);
      }
    }
  }

  /** Waits and reconnects after a failed request. Rethrows the error if it is not temporary or the attempts are used up. */
  async #recover(failed: Promise<EtcdClient>, error: unknown, attempt: number): Promise<void> {
    if (!isPassing(error) || attempt >= ATTEMPTS) throw error;
    await setTimeout(RETRY_MS);
    if (this.#client !== failed) return;
    this.#client = EtcdClient.connect(this.#address);
    await this.#client.catch(() => undefined);
    (await failed.catch(() => undefined))?.close();
  }
}
