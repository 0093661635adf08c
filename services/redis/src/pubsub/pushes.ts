// Delivers messages and invalidations in order. Each tenant has its own queue, so a tenant that falls behind delays and
// disconnects only its own clients. The queues that are behind share the time of each event loop iteration.
import { type ClientMemory, TURN_MS_MAX, WorkQueue } from "@quorate/server";

export interface PushesOptions {
  readonly memory: ClientMemory;
  readonly behindMsMax: number;
  /** Called after a tenant's queue of push messages has overflowed, and the undelivered messages were dropped. */
  overflowed(tenant: number): void;
  drained(): void;
}

/**
 * How long the server may normally spend on delivering one tenant's push messages in one iteration of the event loop. The time is
 * short because a command of another tenant needs several iterations, and can be delayed by this time in each of them.
 */
const TENANT_TURN_MS = 5;
/**
 * The time that the server may spend on delivering tenants' push messages in one iteration of the event loop, as a fraction of
 * the time that its other work has taken. If that is less than `TENANT_TURN_MS`, that fixed time applies instead.
 *
 * A fixed time alone would not suffice. The long commands of one tenant make the iterations long and few, so delivery would slow
 * down until the message queue of another tenant overflowed.
 */
const TENANT_SHARE = 1 / 2;

export class Pushes {
  readonly #options: PushesOptions;
  /**
   * The queue of undelivered push messages of each tenant, keyed by the number of the tenant's database. 0 is for clients without
   * a tenant.
   */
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
    queue.add(steps, { bytes });
    if (queue.isBehind) this.#behind.add(tenant);
  }

  /**
   * Removes the tenants' message queues that have no backlog. Call it every second, so that the queues of removed tenants do not
   * stay in memory.
   */
  sweep(): void {
    for (const [tenant, queue] of this.#queues) if (!queue.isBehind) this.#queues.delete(tenant);
  }

  clear(): void {
    for (const queue of this.#queues.values()) queue.clear();
    this.#behind.clear();
  }

  #newQueue(tenant: number): WorkQueue {
    const { behindMsMax, drained, memory, overflowed } = this.#options;
    const behind = this.#behind;
    const share = (): number => 1 / (behind.size + (behind.has(tenant) ? 0 : 1));
    return new WorkQueue({
      behindMsMax,
      memory,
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

/** Groups items by tenant, and keeps their order within each group. */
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
