// No budget counts the rules for commands, neither the time of a check nor the memory that it leaves.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { redisModule } from "@quorate/redis/module";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { Permissions, rulesPermit } from "../src/access/permissions.ts";
import { EVERYTHING } from "../src/access/rules.ts";
import { CLOSED } from "../src/access/user-rules.ts";
import { commandTable, ruleNamesIn } from "../src/index.ts";

const table = commandTable([redisModule]);
const commands = [...table.values()];

function permissionsWith(...lists: readonly (readonly string[])[]): Permissions {
  const selectors = lists.map((rules) => ({ ...EVERYTHING, commands: rules }));
  return new Permissions({ ...CLOSED, enabled: true, name: "ann", selectors, stepsMax: 0, tenant: 0 });
}

it("the check of any command reads at most one rule of a selector", () => {
  let reads = 0;
  const rules = new Proxy(["-@all", ...commands.map(({ name }) => `+${name.toLowerCase()}|a`)], {
    get(target, field) {
      if (/^\d/.test(String(field))) reads++;
      return Reflect.get(target, field);
    },
  });
  const permissions = permissionsWith(rules);
  reads = 0;
  for (const command of commands) permissions.denialOf(command, [command.name, "b"]);
  expect(reads).toBeLessThanOrEqual(commands.length);
});

it("the memory of a user does not grow with the commands that it has tried", () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const liveBytes = (): number => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const users = Array.from({ length: 100 }, () => permissionsWith(...Array.from({ length: 17 }, () => ["-@all"])));
  const before = liveBytes();
  for (const user of users) for (const command of commands) user.denialOf(command);
  // The bound leaves room for compiled code. An entry for each selector and command would take ten times as much.
  expect((liveBytes() - before) / users.length).toBeLessThan(20_000);
});

it("a user gets the same answers as a panel with the same rules, and may also attach a session", async () => {
  const names = [...ruleNamesIn(table)];
  const some = ["@all", "set", "set|a", "object", "object|freq", "acl", "acl|setuser", "user.set", "script|load"];
  const name = fc.constantFrom(...some, ...names.filter((each) => each.startsWith("@")));
  const rule = fc.tuple(fc.constantFrom("+", "-"), name).map((parts) => parts.join(""));
  await fc.assert(
    fc.property(fc.array(rule), fc.constantFrom("A", "b", "freq", "load", "help"), (rules, argument) => {
      const permissions = permissionsWith(rules);
      const differing = commands.filter((command) => {
        const words = [command.name, argument];
        const isPermitted = command.name === "SESSION.ATTACH" || rulesPermit(rules, command, words);
        return (permissions.denialOf(command, words) === undefined) !== isPermitted;
      });
      expect(differing.map((command) => command.name)).toEqual([]);
    }),
  );
});
