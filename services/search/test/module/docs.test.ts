// Runs the commands of docs/search.md.
import { readFileSync } from "node:fs";
import { printReply, utf8 } from "@quorate/machine";
import { expect, it } from "vitest";
import { SearchDriver } from "./driver.ts";

it("the commands of docs/search.md print what the page shows", () => {
  const page = readFileSync(new URL("../../../../docs/search.md", import.meta.url), "utf8");
  const examples = [...page.matchAll(/^\$ redis-cli -p 700\d (.*)\n((?:[^$`].*\n)*)/gm)];
  const driver = new SearchDriver();
  for (const [, line, output] of examples) {
    const words = [...line!.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => utf8(quoted ?? word));
    expect(printReply(driver.run(...words)), line).toBe(output!.trimEnd());
  }
  expect(examples.length).toBeGreaterThan(10);
});
