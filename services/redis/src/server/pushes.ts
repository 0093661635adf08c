// Delivers messages and invalidations in order. Each tenant has its own queue, so a tenant that falls behind delays and disconnects
// only its own clients. The queues that are behind share the time of a turn, and the memory.
import { TURN_MS_MAX, WorkQueue } from "@quorate/server";

export interface PushesOptions {
  readonly bytesMax: number;
  readonly behindMsMax: number;
  /** The waiting work of the tenant was dropped. */
  overflowed(tenant: number): void;
  drained(): void;
}

/** Each command of another tenant waits for several turns. */
const TENANT_TURN_MS = 5;
/** Of the time that other work takes. Otherwise the long commands of one tenant would make the queue of another overflow. */
const TENANT_SHARE = 1 / 2;

export class Pushes {
  readonly #options: PushesOptions;
  /** By the database of the tenant; 0: none. */
  readonly #queues = new Map<number, WorkQueue>();
  readonly #behind = new Set<number>();

  constructor(options: PushesOptions) {
    this.#options = options;
  }

  isBehind(tenant: number): boolean {
    return this.#behind.size > 0 && this.#behind.has(tenant);
  }

  add(tenant: number, steps: Iterator<undefined, void>, bytes: number): void {
    let queue = this.#queues.get(tenant);
    if (queue === undefined) this.#queues.set(tenant, (queue = this.#newQueue(tenant)));
    queue.add(steps, bytes);
    if (queue.isBehind) this.#behind.add(tenant);
  }

  /** Call it every second, so that removed tenants leave nothing. */
  sweep(): void {
    for (const [tenant, queue] of this.#queues) if (!queue.isBehind) this.#queues.delete(tenant);
  }

  clear(): void {
    for (const queue of this.#queues.values()) queue.clear();
    this.#behind.clear();
  }

  #newQueue(tenant: number): WorkQueue {
    const [{ behindMsMax, bytesMax, drained, overflowed }, behind] = [this.#options, this.#behind];
    const share = (): number => 1 / (behind.size + (behind.has(tenant) ? 0 : 1));
    return new WorkQueue({
      behindMsMax,
      get bytesMax() {
        return bytesMax * share();
      },
      turnMs: (othersMs) =>
        Math.min(
          TURN_MS_MAX * share(),
          tenant === 0 ? Infinity : Math.max(TENANT_TURN_MS, TENANT_SHARE * othersMs * share()),
        ),
      overflowed: () => overflowed(tenant),
      drained() {
        behind.delete(tenant);
        drained();
      },
    });
  }
}

/** The items of each tenant, in their order. */
export function byTenant<Item>(
  items: readonly Item[],
  tenantOf: (item: Item) => number,
): ReadonlyMap<number, readonly Item[]> {
  const groups = new Map<number, Item[]>();
  for (const item of items) {
    const tenant = tenantOf(item);
    if (groups.get(tenant)?.push(item) === undefined) groups.set(tenant, [item]);
  }
  return groups;
}
