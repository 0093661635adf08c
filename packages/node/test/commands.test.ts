// The commands of the kernel and of all services are documented, and their examples return the documented replies.
import { readFileSync } from "node:fs";
import { BUILT_IN_MODULES } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { commandPages } from "../../../scripts/docs/command-pages.ts";
import { allModules, EXAMPLE_GENESIS } from "../src/services/services.ts";

const MODULES = await allModules(EXAMPLE_GENESIS);
const FAMILIES = [...MODULES, ...BUILT_IN_MODULES].flatMap(({ families }) => families);
const commands = FAMILIES.flatMap((family) => family.commands);
/** The modules to pass to the test driver. The Redis module is left out, because the driver loads it by itself. */
const modules = MODULES.filter((module) => module !== redisModule);

describe("the command reference", () => {
  it.each([...commandPages().keys()])("equals docs/%s (run `npm run docs` to write it again)", (path) => {
    expect(readFileSync(new URL(`../../../docs/${path}`, import.meta.url), "utf8")).toBe(commandPages().get(path));
  });

  it.each(commands.map((command) => [command.name, command] as const))("documents %s completely", (name, command) => {
    expect(name).toBe(name.toUpperCase());
    expect(command.summary).toMatch(/^[A-Z].*\.$/);
    expect(command.syntax.startsWith(name)).toBe(true);
    expect(command.examples.length).toBeGreaterThan(0);
    expect(command.flags.filter((flag) => ["write", "readonly", "connection"].includes(flag))).toHaveLength(1);
    expect(command.arity).not.toBe(0);
  });
});

for (const family of FAMILIES) {
  describe(`${family.title}: the examples`, () => {
    for (const command of family.commands) {
      it(`${command.name} returns the documented replies`, () => {
        const driver = new Driver({ modules });
        expect(command.examples.length).toBeGreaterThan(0);
        const replies = command.examples.map(({ run }) => driver.cli(run));
        expect(replies).toEqual(command.examples.map(({ reply }) => reply));
        expect(command.examples.some(({ run }) => run.toLowerCase().startsWith(command.name.toLowerCase()))).toBe(true);
      });
    }
  });
}
