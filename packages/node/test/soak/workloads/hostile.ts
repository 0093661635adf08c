// A tenant sends the worst inputs of all features to the lasting replica. It has no quota of steps.
// After each round, the administrator drops the tenant, so that the samples of its pause show what stays behind.
import { tokenHash } from "@quorate/server";
import { pause, RespClient } from "@quorate/test-kit";
import type { Words } from "../../kernel/examples.ts";
import { worstInputs } from "../../kernel/hostile-tenant.ts";
import { Failure } from "../failure.ts";
import { HOSTILE_BYTES, KEPT } from "../growth.ts";
import { LASTING, nameOf } from "../replicas.ts";
import type { Soak, Workload } from "../soak.ts";

const NAME = "hostile tenant";
const TOKEN = "eve".padEnd(32, "0");
const ATTACK_MINUTES = 1.25;
const PAUSE_MINUTES = 0.75;
const STEP_MS = 500;

export function hostile({ journal, replicas, rng }: Soak): Workload {
  const inputs = worstInputs(rng.integer(1e6));

  /** Any reply is right. The server disconnects a client whose command is too large. */
  async function attack(lines: readonly Words[]): Promise<void> {
    let close = (): void => {};
    try {
      const eve = await RespClient.connect(
        replicas.cluster.redisPort(LASTING),
        undefined,
        (destroy) => (close = destroy),
      );
      const reply = await eve.run("AUTH", TOKEN);
      if (reply !== "OK") throw new Failure("fail", "NOAUTH", reply);
      for (const words of lines) eve.send(words);
      for (const _ of lines) await eve.wire();
    } catch (error) {
      if (!/closed the connection|ECONN/.test(String(error))) throw error;
      throw new Failure("info", "CONNECTION", String(error));
    } finally {
      close();
    }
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
        await during(ATTACK_MINUTES, () => {
          const lines = inputs.next().value;
          return journal.attempt(NAME, () => attack(lines));
        });
        await replicas.run("USER.DROP", "eve", "CASCADE");
        await replicas.run("TENANT.DROP", "noisy");
        // The second backup from now begins without the tenant's data, also on a slow machine.
        const backups = () => journal.sizes.get(KEPT)?.length ?? 0;
        const enough = backups() + 2;
        await during(PAUSE_MINUTES, async () => {});
        while (backups() < enough && !journal.isOver) await pause(STEP_MS);
      }
    },
  };
}
