// The examples of docs/redis.md and docs/reference/redis.md print what the pages show, and their tables are those of the code.

import { readFileSync } from "node:fs";
import { DEFAULT_CONFIG, STEP_LIMIT_MAX, STEP_LIMIT_MIN } from "@quorate/machine";
import {
  type Access,
  createAccess,
  indeterminateText,
  type RefusalReason,
  type RunningReplica,
  refusalText,
} from "@quorate/server";
import { isPassing, neverSent, OUT_OF_SPACE, readFailed } from "@quorate/server/internals";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { createLocalCluster } from "quorate/internals";
import { describe, expect, it } from "vitest";
import { consoleExamples, outputPattern } from "../../../packages/node/test/cli/console-examples.ts";
import { UNSUPPORTED_COMMANDS } from "../src/server/commands/server.ts";
import { DEFAULT_REDIS_LIMITS } from "../src/server/limits.ts";
import { startRedisServer } from "../src/server/redis-server.ts";
import { SERVER_COMMANDS } from "../src/server/router.ts";
import { has, run } from "./programs/tools.ts";

const read = (name: string): string => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), "utf8");
const page = read("redis.md") + read("reference/redis.md");

/** Starts a new cluster of three replicas, and returns the ports of its Redis servers. */
async function openCluster(): Promise<readonly number[]> {
  const ports: number[] = [];
  const accesses: Access[] = [];
  const openServers = async (replica: RunningReplica) => {
    const access = createAccess(replica);
    accesses.push(access);
    const server = await startRedisServer(testHost(replica, { access }));
    ports[replica.number!] = Number(server.address.split(":")[1]);
    return [server];
  };
  const cluster = await createLocalCluster({ replicas: 3, durability: "memory", openServers });
  atEnd(() => cluster.close());
  await waitUntil(() => accesses.every(({ open }) => open));
  return ports;
}

/**
 * Returns the words in backticks from the first column of the table that follows `heading` in docs/redis.md or
 * docs/reference/redis.md.
 */
function firstColumn(heading: string): string[] {
  const [, section = ""] = page.split(`${heading}\n`);
  const [table = ""] = section.split(/^#/m);
  return [...table.matchAll(/^\| ([^|]+) \|/gm)].flatMap(([, cell = ""]) =>
    [...cell.matchAll(/`([^`]+)`/g)].map(([, word]) => word!),
  );
}

const REASONS = Object.keys({
  "no-quorum": true,
  recovering: true,
  diverged: true,
  stopping: true,
  removed: true,
  overloaded: true,
  "too-large": true,
  "bad-command": true,
} satisfies Record<RefusalReason, true>) as RefusalReason[];

describe("docs/redis.md", () => {
  it.skipIf(!has("redis-cli")).for([
    ["itself", page, 12],
    ["docs/tenants.md", read("tenants.md"), 5],
    ["docs/users.md", read("users.md"), 6],
    ["docs/retries.md", read("retries.md"), 1],
  ] as const)("shows what the examples print in %s", async ([, text, least]) => {
    const ports = await openCluster();
    const examples = consoleExamples(text);
    expect(examples.length).toBeGreaterThan(least);
    for (const { line, output } of examples) {
      const command = line
        .replace(/\b700([123])\b/g, (_, nth: string) => String(ports[Number(nth) - 1]))
        // As in a terminal, though the output goes into a pipe.
        .replaceAll("redis-cli ", "redis-cli --no-raw ");
      const { stdout } = await run("sh", ["-c", command]);
      expect(stdout.trim(), line).toMatch(outputPattern(output));
    }
  });

  it("lists the errors that are ours", () => {
    const texts = [
      ...REASONS.map((reason) => refusalText(reason, DEFAULT_CONFIG)),
      indeterminateText("x", {}),
      readFailed("x"),
      neverSent("x"),
      OUT_OF_SPACE,
      "LOADING",
      "FENCED",
      "REJECTED",
    ];
    const words = new Set(texts.map((text) => text.split(" ")[0]!));
    words.delete("ERR");
    expect(firstColumn("## Errors, and what to do").sort()).toEqual([...words].sort());
    expect(REASONS.filter(isPassing).map((reason) => refusalText(reason, DEFAULT_CONFIG))).toEqual(
      REASONS.filter(isPassing).map(() => expect.stringMatching(/^NOQUORUM .*not applied/)),
    );
  });

  it("lists what is not here yet, and names only what is here about the server", () => {
    const listed = [...(page.split("## Not here yet\n")[1] ?? "").split(/^## /m)[0]!.matchAll(/`([A-Z_]+)`/g)];
    expect(listed.map(([, name]) => name).sort()).toEqual(UNSUPPORTED_COMMANDS.map(({ name }) => name).sort());
    const own = new Set([...SERVER_COMMANDS.values()].map(({ name }) => name));
    const about = firstColumn("## Commands about the server");
    expect(about.length).toBeGreaterThan(12);
    for (const name of about) expect(own).toContain(name.split(" ")[0]);
  });

  // The other limits are in docs/reference/limits.md, which is generated.
  it("has the limits as they are", () => {
    const count = (value: number): string => value.toLocaleString("en-US");
    expect(page).toContain(`from ${count(STEP_LIMIT_MIN)} to ${count(STEP_LIMIT_MAX)}`);
    expect(page).toContain(
      "| all connections together | the [memory for clients](replica.md#overload), which all servers share |",
    );
    expect(DEFAULT_REDIS_LIMITS.openingMs).toBe(3000);
    expect(page).toContain("three seconds at most");
  });
});
