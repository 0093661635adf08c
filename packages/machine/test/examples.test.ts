// Runs the examples of all commands.
import { describe, expect, it } from "vitest";
import { kernelModule, redisModule } from "../src/index.ts";
import { Driver } from "./drive.ts";

for (const family of [redisModule, kernelModule].flatMap(({ families }) => families)) {
  describe(`${family.title}: the examples`, () => {
    for (const command of family.commands) {
      it(`${command.name} returns the documented replies`, () => {
        const driver = new Driver();
        expect(command.examples.length).toBeGreaterThan(0);
        const replies = command.examples.map(({ run }) => driver.cli(run));
        expect(replies).toEqual(command.examples.map(({ reply }) => reply));
        expect(command.examples.some(({ run }) => run.toLowerCase().startsWith(command.name.toLowerCase()))).toBe(true);
      });
    }
  });
}
