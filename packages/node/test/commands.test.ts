// Runs the examples of all commands.

import { kernelModule } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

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
