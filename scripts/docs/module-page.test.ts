import { readFileSync } from "node:fs";
import type { CommandContext } from "@quorate/machine";
import { describe, expect, expectTypeOf, it } from "vitest";
import { presenceModule } from "../../examples/presence/module.ts";
import { CountedIndex } from "../../packages/machine/src/keys/counted-index.ts";
import { Scripts } from "../../packages/machine/src/run/scripts.ts";
import { declarationOf, moduleChapters } from "./module-page.ts";

const namesOf = (name: string, file: string): string[] => declarationOf(name, file).members.map((each) => each.name);

describe("the interface of modules", () => {
  it.each([
    [CountedIndex, "keys/counted-index.ts"],
    [Scripts, "run/scripts.ts"],
  ])("is read with each method of a class", ({ name, prototype }, file) => {
    expect(["constructor", ...namesOf(name, file)]).toEqual(
      expect.arrayContaining(Object.getOwnPropertyNames(prototype)),
    );
  });

  it("publishes each member that the example of a service uses", () => {
    const source = readFileSync(new URL("../../examples/presence/module.ts", import.meta.url), "utf8");
    const { deadlines = [], families, records = [] } = presenceModule;
    const given = [presenceModule, ...deadlines, ...records, ...families, ...families.flatMap((each) => each.commands)];
    const used = [...given.flatMap(Object.keys), ...source.match(/(?<=\b(context|access|records(\(\w+\))?)\.)\w+/g)!];
    const published = moduleChapters()
      .join("\n")
      .match(/(?<=^- `)\w+/gm);
    expect(published).toEqual(expect.arrayContaining(used));
  });

  // Each member needs a price by hand. Before you add one, try a field of a definition, or a hook.
  it("stays small", () => {
    expect(namesOf("CommandContext", "run/host.ts")).toHaveLength(25);
    expect(namesOf("Meter", "accounts/budget.ts")).toHaveLength(8);
  });

  it("has no savepoints, tenants or rate limits", () => {
    const parts = ["rateLimits", "budget", "meta", "savepoints", "tenants"] as const;
    expectTypeOf<Extract<keyof CommandContext, (typeof parts)[number]>>().toBeNever();
    for (const part of parts) expect(namesOf("CommandContext", "run/host.ts")).not.toContain(part);
  });
});
