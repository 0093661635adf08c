// Sends bursts of the overload tests' loads to random replicas, also during faults. The pauses leave CPU time to the other clients.
import type { Socket } from "node:net";
import { pause } from "@quorate/test-kit";
import { LOADS } from "../../overload/loads.ts";
import { ask, command, Dialer, MIB, next, times } from "../../overload/wire.ts";
import { Failure } from "../failure.ts";
import type { Soak, Workload } from "../soak.ts";
import { GREEDY } from "../users.ts";

const NAME = "overload";
/** The first load exceeds the memory for all clients, and the second one the part for clients that must still sign in. */
const LOAD_NAMES = ["resp/user/large-replies", "resp/stranger/unfinished"];
/** Backpressure bounds the unread replies of each connection, so the first load needs more connections than it has. */
const COPIES = 2;
/** The soak's replicas have a small heap, so this part of a load's connections is enough. */
const CONNECTIONS_MAX = 200;
const BURST_SECONDS_MAX = 10;
const PAUSE_SECONDS_MAX = 20;

/** The soak's cluster has no TLS for clients, and its users have tokens. */
class PlainDialer extends Dialer {
  #connections = 0;

  override async resp(user?: string): Promise<Socket> {
    if (++this.#connections > CONNECTIONS_MAX) throw new Error("the burst has enough connections");
    const socket = await this.tcp("redis");
    if (user !== undefined) await ask(socket, "AUTH", GREEDY.token);
    // The reply shows that the replica has accepted the connection. A busy one might otherwise do so only after the burst.
    socket.write(command("PING"));
    await next(socket);
    return socket;
  }
}

export async function overload({ journal, replicas, rng }: Soak): Promise<Workload> {
  await replicas.run("SETRANGE", "large", String(MIB - 1), "x");

  async function burst(name: string, index: number): Promise<void> {
    const dial = new PlainDialer({ redis: replicas.cluster.redisPort(index), http: 0, etcd: 0, peers: 0 });
    const disconnects = async () => (await replicas.metrics(index))?.("overload_disconnects_total");
    const before = await disconnects();
    try {
      const sends = await Promise.all(times(COPIES, () => LOADS[name]!().open(dial)));
      // The replica is expected to refuse a part of the load.
      for (const send of sends) send().catch(() => {});
      for (let left = BURST_SECONDS_MAX; left > 0 && (await disconnects()) === before; left--) await pause(1000);
    } catch (error) {
      throw new Failure("fail", "CONNECTION", String(error));
    } finally {
      dial.close();
    }
  }

  return {
    name: NAME,
    isOccasional: true,
    async run() {
      while (!journal.isOver) {
        await journal.attempt(NAME, () => burst(rng.pick(LOAD_NAMES), rng.pick(replicas.members)));
        for (let left = rng.integer(PAUSE_SECONDS_MAX); left >= 0 && !journal.isOver; left--) await pause(1000);
      }
    },
  };
}
