// The logs on which two builds are compared. The commands come from the generators of the differential test and of the kernel's
// tests.
import { createMachine, MemoryStore, NULL, RESUME } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { Transaction } from "@quorate/redis/transaction";
import { createRng } from "@quorate/sim";
import { clusterOf, encoded, FEW_STEPS } from "@quorate/test-kit/driver";
import { Chance } from "../../../../services/redis/test/module/compare/chance.ts";
import { GENERATORS } from "../../../../services/redis/test/module/compare/families.ts";
import { stepsOf } from "../../../../services/redis/test/module/differential/workload.ts";
import { EXAMPLE_GENESIS } from "../../src/services/services.ts";
import { drawRead, drawSetting, drawWrites, tightConfig } from "../kernel/churn.ts";
import { EXAMPLES, type Words } from "../kernel/examples.ts";
import type { Log } from "./apply-logs.ts";

/** The number of draws from the generator of one family of Redis commands. */
const DRAWS = 2000;

/** Returns the commands that a Redis connection submits for these lines. A transaction becomes one command. */
function submitted(lines: readonly Words[]): readonly Words[] {
  const { commands, config } = createMachine({ modules: [redisModule], store: new MemoryStore() });
  const transaction = new Transaction(commands, config);
  return lines.flatMap((words) => {
    const step = transaction.take(words);
    if (step.kind === "run") return [words];
    if (step.kind === "submit") return [step.words];
    if (step.kind === "watch") transaction.watch(step.keys, 0, () => NULL);
    return [];
  });
}

/** Returns the logs of a seed. Every third seed is in Byzantine mode. */
export function logsOf(seed: number): readonly Log[] {
  const chance = new Chance(seed);
  const rng = createRng(`builds ${seed}`);
  const { first } = seed % 3 === 0 ? clusterOf(4, 1) : clusterOf(3);
  const logOf = (name: string, lines: readonly Words[], config: Log["config"] = FEW_STEPS): Log => {
    let time = 1_000_000;
    const commits = submitted(lines).map((words) => {
      time += rng.pick([0, 1, 3, 20, 90, 700]);
      // Without RESUME, one postponed command would postpone all later ones.
      return { time, payload: [encoded([RESUME]), encoded(words)], text: words.join(" ").slice(0, 1000) };
    });
    return { name, first, services: EXAMPLE_GENESIS.services, config, commits };
  };
  const draw = (length: number, one: () => readonly Words[]) => Array.from({ length }, one).flat();
  const varied = (words: Words): Words => words.map((word, at) => (at > 0 && chance.once(10) ? chance.value() : word));
  const churn = () =>
    [...drawWrites(rng), rng.chance(0.1) ? drawSetting(rng) : drawRead(rng)].map((words) => words.map(String));
  const mixed = stepsOf(seed, { commands: 1000, programs: 40, attacks: 2 }).flatMap((step) =>
    step.kind === "digest" ? [] : [step.words],
  );
  const families = [...new Set(EXAMPLES.map(({ command }) => command.family))];
  return [
    // A log of mostly one family reaches rare combinations of options and stored values. The other families supply keys for it.
    ...Object.entries(GENERATORS).map(([name, generate]) =>
      logOf(
        name,
        draw(DRAWS, () => (chance.once(5) ? chance.pick(Object.values(GENERATORS)) : generate)(chance)),
      ),
    ),
    ...families.map((family) => {
      const examples = EXAMPLES.filter(({ command }) => command.family === family);
      const lines = draw(3 * examples.length, () => chance.pick(examples).lines.map(varied));
      return logOf(`examples of ${family}`, [...examples.flatMap((example) => example.lines), ...lines]);
    }),
    logOf("mixed", mixed),
    logOf("background work", draw(100, churn), tightConfig(rng)),
  ];
}
