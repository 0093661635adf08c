// Hostile commands of all services stop no replica, even if modules and hooks call them. The guard, queries during a commit and
// restarts change nothing.
import {
  type CommandContext,
  type CommandDefinition,
  commandTable,
  guardModules,
  MemoryStore,
  type Module,
  NO_KEYS,
  OK,
  packReply,
} from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { scaled } from "@quorate/test-kit";
import { Driver, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../../../services/redis/test/module/compare/chance.ts";
import { HostileCommands } from "../../../services/redis/test/module/hostile-commands.ts";
import { allModules, EXAMPLE_GENESIS } from "../src/services/services.ts";

const MODULES = await allModules(EXAMPLE_GENESIS);
const COMMITS = 60;
/** Low limits on steps and on the size of replies, so that the test's commands often reach them. */
const config = { stepsPerCommand: 400, stepsPerCommit: 1500, replyBytesMax: 2000 };

const command = (name: string, run: CommandDefinition["run"]): CommandDefinition => {
  return { name, arity: -1, flags: ["write"], keys: NO_KEYS, summary: "", syntax: "", examples: [], run };
};

/**
 * Runs the command that the test module has stored in its record `id`, if there is one. It writes the reply and a random number
 * to the state, so that any difference between replicas shows in their digests.
 */
function runStored(context: CommandContext, id: string): void {
  const records = context.records(relay);
  const words = records.get(id);
  if (words === undefined) return;
  records.delete(id);
  records.put(`reply ${context.index} ${id}`, packReply(context.call(JSON.parse(words))) + context.random.below(1000));
}

const store = (id: string) =>
  command(`relay.${id}`, (context, words) => {
    context.records(relay).put(id, JSON.stringify(words));
    if (id === "later") context.records(relay).setDeadline("relay.later", id, context.time);
    return OK;
  });

const relay: Module = {
  ...moduleOf({ name: "relay", title: "", commands: [store("later"), store("last")] }),
  deadlines: [{ name: "relay.later", runsCommands: true, run: (context, { id }) => runStored(context, id) }],
  endCommit: (context) => runStored(context, "last"),
};

const caller = moduleOf({
  name: "caller",
  title: "",
  commands: [
    command("caller.call", (context, words) => {
      context.records(caller).put("name", words[0] ?? "");
      return context.call(words);
    }),
  ],
});

const WRAPPERS = [[], ["caller.call"], ["caller.call", "caller.call"], ["relay.later"], ["relay.last"]];
const SEEDS = Array.from({ length: scaled({ small: 1, all: 3, long: 500 }) }, (_, at) => at + 1);

it.each(SEEDS)("a guarded replica with queries and restarts has the state of a plain one, with seed %d", (seed) => {
  const chance = new Chance(seed);
  // The driver loads the module of Redis by itself.
  const services = MODULES.filter((module) => module !== redisModule);
  // A module with few commands gets as many series as one with many.
  const sources = [
    [...commandTable([]).values()],
    ...MODULES.map(({ families }) => families.flatMap(({ commands }) => commands)),
  ].map((commands) => new HostileCommands(chance, commands));
  const plain = new Driver({ config, modules: [...services, caller, relay] });
  const options = { config, modules: [...services, ...guardModules([caller, relay])], store: new MemoryStore() };
  let careful = new Driver(options);
  for (let commit = 0; commit < COMMITS; commit++) {
    const series = chance.pick(sources).series();
    const commands = series.map((words) => [...chance.pick(WRAPPERS), ...words]);
    careful.paused = () => void careful.query(chance.pick(series));
    const [expected, found] = [plain, careful].map((driver) => [
      driver.commit(commands),
      driver.machine.publication?.messages,
    ]);
    expect(found, `commit ${commit}`).toEqual(expected);
    if (chance.once(5)) {
      careful.machine.flush();
      careful = new Driver(options);
    }
    plain.time += chance.pick([0, 1, 20_000, 100_000_000]);
    careful.time = plain.time;
  }
  expect(careful.machine.digest).toBe(plain.machine.digest);
});
