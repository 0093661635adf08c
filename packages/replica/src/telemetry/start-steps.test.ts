import { expect, it } from "vitest";
import { StartSteps } from "./start-steps.ts";

it("StartSteps measures each step from the end of the step before, and adds up a repeated step", () => {
  const times = [300, 350, 450, 470, 1470];
  const steps = new StartSteps(() => ({ cpuMs: times[0]! / 10, ms: times.shift()! }));
  for (const step of ["program", "log", "state", "log"] as const) steps.end(step);
  expect(steps.take()).toEqual({
    ms: { program: 300, log: 70, state: 100 },
    cpuMs: { program: 30, log: 7, state: 10 },
  });
  steps.end("catchUp");
  expect(steps.take()).toEqual({ ms: { catchUp: 1000 }, cpuMs: { catchUp: 100 } });
});
