import { readFileSync } from "node:fs";
import type { CommandDefinition } from "@quorate/machine";
import { machineWorkload, runScenario } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { auction, bidding, scenario } from "./auction.ts";

describe("a custom module in the simulator", () => {
  it("is the example of docs/simulator.md", () => {
    const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
    const program = read("./auction.ts").split("\n").slice(1).join("\n");
    expect(read("../../../docs/simulator.md")).toContain(
      program.replaceAll(/^export (?=const auction|function)/gm, ""),
    );
  });

  it("holds", () => {
    const { reasons, stats, verdict } = runScenario(scenario, { seed: 1 });
    expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
    expect(stats.operations).toBeGreaterThan(100);
  });

  it("violates the check of its exercise if it loses a bid", () => {
    const broken = {
      ...auction,
      families: auction.families.map((family) => ({ ...family, commands: family.commands.map(forget) })),
    };
    const uses = machineWorkload({ modules: [broken], exercises: [{ of: bidding, weight: 1 }] });
    const { reasons, verdict } = runScenario({ ...scenario, uses }, { seed: 1 });
    expect(verdict).toBe("safety");
    expect(reasons.join("\n")).toMatch(/best bid/);
  });
});

/** Plants a defect in `auction.bid`: the command accepts every bid, but does not store the bids of every fifth commit. */
function forget(command: CommandDefinition): CommandDefinition {
  if (command.name !== "auction.bid") return command;
  return {
    ...command,
    run: (context, args) =>
      context.index % 5 === 0 ? { kind: "bulk", value: "accepted" } : command.run(context, args),
  };
}
