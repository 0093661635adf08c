// ACL rules see only the keys that a command names, so a command must not use any other key.
import { keysOf, OPEN_USER, Permissions, type TableEntry } from "@quorate/machine";
import type { Keyspace } from "@quorate/machine/internals";
import { Driver, FEW_STEPS, moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { examplesOf, optionsOf } from "./hostile-commands.ts";
import type { Words } from "./legal-commands.ts";
import { COMMANDS } from "./paths.ts";

/**
 * Returns variants of a command's documented example that might make the command access keys which it does not declare. In the
 * variants, each option of the command replaces each argument, or a pair of options is appended.
 */
function variantsOf(example: Words, command: TableEntry): readonly Words[] {
  if (typeof command.keys !== "function" && command.rules?.allKeys === undefined) return [example];
  const options = [...new Set(optionsOf(command))];
  const replaced = [...options, "0", "2", "+1", "00000001"].flatMap((word) =>
    example.slice(1).map((_, at) => example.with(at + 1, word)),
  );
  const appended = options.flatMap((one) => options.map((other) => [...example, one, other, other, "foreign*"]));
  const repeated = options.flatMap((one) => options.map((other) => [...example, one, "foreign*", other, "second"]));
  return [example, ...replaced, ...(command.syntax.includes("STORE ") ? [...appended, ...repeated] : [])];
}

/**
 * Searches for holes in the ACL check of a command. It runs variants of the command's examples, and reports each variant that
 * accesses a key which it does not declare, although a user with access to only the declared keys may run it.
 */
function unchecked(command: TableEntry): readonly string[] {
  let probed: Keyspace | undefined;
  const probe: TableEntry = { ...COMMANDS.find(({ name }) => name === "DBSIZE")!, name: "PROBE" };
  const run: TableEntry["run"] = (context) => {
    probed = context.keys;
    return { kind: "null" };
  };
  const modules = [moduleOf({ name: "probe", title: "", commands: [{ ...probe, run }] })];
  const driver = new Driver({ config: FEW_STEPS, modules });
  driver.run("PROBE");
  const keys = probed!;
  const used = new Set<string>();
  for (const method of ["read", "write", "remove", "removedAt"] as const) {
    const original = keys[method].bind(keys) as (...args: unknown[]) => never;
    keys[method] = (key: string, ...args: unknown[]) => {
      used.add(key);
      return original(key, ...args);
    };
  }
  const found: string[] = [];
  for (const example of examplesOf(command)) {
    for (const words of example[0] === command.name ? variantsOf(example, command) : [example]) {
      used.clear();
      driver.run(...words);
      if (words[0] !== command.name) continue;
      const named = keysOf(command.keys, words);
      const selectors = [{ commands: ["+@all"], keys: named.map((key) => `~${key}`), channels: [] }];
      const permissions = new Permissions({ ...OPEN_USER, name: "ann", stepsMax: 0, tenant: 0, selectors });
      const others = [...used].filter((key) => !named.includes(key));
      if (others.length > 0 && permissions.denialOf(command, words) === undefined)
        found.push(`${words.join(" ")}: ${others}`);
    }
  }
  return found.slice(0, 3);
}

describe("a command", () => {
  it("uses only the keys that the rules check", () => {
    const plain = COMMANDS.filter(({ keys, runsScript, within }) => {
      const hasKeys = typeof keys === "function" || keys.first > 0;
      return hasKeys && runsScript !== true && within === undefined;
    });
    expect(plain.flatMap(unchecked)).toEqual([]);
  });

  it("reads no other stream as a consumer with the name of an option", () => {
    const driver = new Driver();
    for (const line of ["XADD other 1-1 a b", "XGROUP CREATE other g 0", "USER.RULES ann on ~stream* +@all"])
      driver.cli(line);
    driver.user = "ann";
    expect(driver.cli("XREADGROUP GROUP g streams streams other >")).toContain("NOPERM");
  });

  it("is noticed if it names too few keys", () => {
    const command = COMMANDS.find(({ name }) => name === "RENAME")!;
    expect(unchecked({ ...command, keys: { first: 1, last: 1, step: 1 } })).not.toEqual([]);
  });
});
