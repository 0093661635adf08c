// A tenant sends the worst inputs of all features to the lasting replica. It has no quota of steps.
// After each round, the administrator drops the tenant, so that the samples of its pause show what stays behind.

import { once } from "node:events";
import { join } from "node:path";
import { DEFAULT_LIMITS } from "@quorate/core";
import { tokenHash } from "@quorate/server";
import { LOADER, pause, startProcess } from "@quorate/test-kit";
import { Failure } from "../failure.ts";
import { HOSTILE_BYTES, KEPT } from "../growth.ts";
import { LASTING, nameOf } from "../replicas.ts";
import type { Soak, Workload } from "../soak.ts";
import type { AttackOutcome } from "./attacker.ts";

const NAME = "hostile tenant";
const TOKEN = "eve".padEnd(32, "0");
const ATTACK_MINUTES = 1.25;
const PAUSE_MINUTES = 0.75;
const STEP_MS = 500;
const WRITES_PER_LOOK = 10;
const CALM_CLIENT_BYTES = 4 * 2 ** 20;
const ATTACKER = ["--conditions=@quorate/source", ...["--import", LOADER], join(import.meta.dirname, "attacker.ts")];

export async function hostile({ journal, replicas, rng }: Soak): Promise<Workload> {
  const words = [String(rng.integer(1e6)), String(replicas.cluster.redisPort(LASTING)), TOKEN];
  const attacker = startProcess([process.execPath, ...ATTACKER, ...words], { stdio: ["ignore", 2, 2, "ipc"] });
  attacker.once("exit", (code, signal) => journal.abort(new Error(`the attacker has ended with ${code ?? signal}`)));
  await once(attacker, "message");

  async function attack(): Promise<void> {
    attacker.send({});
    const [{ failure }] = (await once(attacker, "message")) as [AttackOutcome];
    if (failure !== undefined) throw new Failure(failure.type, failure.code, failure.message);
  }

  /**
   * Makes small writes until the replica has dropped the large blocks of the hostile tenant from its heap, so that they do not
   * look like a leak. That happens after `gcDepth` further rounds, or when a new epoch begins, which shows as a restart of the
   * round numbers.
   */
  async function displaceBlocks(): Promise<void> {
    let first: number | undefined;
    while (!journal.isOver) {
      for (let count = 0; count < WRITES_PER_LOOK; count++) await replicas.run("INCR", "rounds");
      const metric = await replicas.metrics(LASTING);
      if (metric === undefined) continue;
      const round = metric("round");
      first ??= round;
      if (round < first || round > first + DEFAULT_LIMITS.gcDepth) return;
    }
  }

  /** The memory of the clients, without the histories for subscribers, which the steady writes keep filled. */
  async function clientBytes(): Promise<number> {
    const metric = await replicas.metrics(LASTING);
    return (metric?.("client_memory_bytes") ?? 0) - (metric?.("resp_recent_message_bytes") ?? 0);
  }

  async function during(minutes: number, step: () => Promise<unknown>): Promise<void> {
    for (const end = journal.minute + minutes; journal.minute < end && !journal.isOver; await pause(STEP_MS))
      await step();
  }

  return {
    name: NAME,
    isOccasional: true,
    async run() {
      while (!journal.isOver) {
        await replicas.run("TENANT.SET", "noisy", "BYTES", String(HOSTILE_BYTES));
        await replicas.run(
          "USER.SET",
          "eve",
          "TOKENHASH",
          tokenHash(TOKEN),
          "+@all",
          "MEMBER",
          nameOf(LASTING),
          "TENANT",
          "noisy",
        );
        await during(ATTACK_MINUTES, () => journal.attempt(NAME, attack));
        await replicas.run("USER.DROP", "eve", "CASCADE");
        await replicas.run("TENANT.DROP", "noisy");
        // The second backup from now begins without the tenant's data, also on a slow machine.
        const backups = () => journal.sizes.get(KEPT)?.length ?? 0;
        const enough = backups() + 2;
        await Promise.all([during(PAUSE_MINUTES, async () => {}), displaceBlocks()]);
        while (backups() < enough && !journal.isOver) await pause(STEP_MS);
        // The buffers of the overloading client must not look like a leak either.
        while ((await clientBytes()) > CALM_CLIENT_BYTES && !journal.isOver) await pause(STEP_MS);
        replicas.measure();
      }
    },
  };
}
