// Runs units of Redis's tests directly and through `quorate proxy`, and compares the results.
import { endScope } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import { NO_REASON } from "./reasons.ts";
import type { RunUnit } from "./tenant.ts";

/** The reasons why tests pass only without the proxy. docs/reference/redis-compatibility.md lists them too. */
const REASONS: readonly (readonly [titles: RegExp, reason: string])[] = [
  [/CLIENT KILL SKIPME/, "The replica also counts the proxy's own connection."],
  [
    /^Blocking XREAD|WATCH while still blocked|Circular BRPOPLPUSH/,
    "The test does not wait until its new connection is blocked, and that connection must first open a session.",
  ],
];

async function startBoth(): Promise<{ readonly direct: number; readonly proxy: number }> {
  // The tests await other connections in INFO and name them by id, so all connections need the same replica.
  const start = () => startProcessCluster({ replicas: 1, durability: "os" });
  return { direct: (await start()).redisPort(0), proxy: (await startProxy(await start())).port };
}

/** Prints each test that passes only without the proxy, and returns whether all of them have a reason. */
export async function compareThroughProxy(
  units: readonly string[],
  needsOwnCluster: (unit: string) => boolean,
  runUnit: RunUnit,
): Promise<boolean> {
  // All clusters use one bundle.
  process.env["TEST_COMMAND"] = (await quorateCommand())[1];
  const shared = await startBoth();
  const total = { direct: 0, missing: 0, unexplained: 0 };
  for (const unit of units) {
    const ports = needsOwnCluster(unit) ? await startBoth() : shared;
    const direct = await runUnit(unit, ports.direct);
    const proxied = await runUnit(unit, ports.proxy);
    console.log(`${unit}: ${direct.passed.size} titles pass directly, ${proxied.passed.size} through the proxy`);
    for (const [title, count] of direct.passed) {
      const missing = Math.max(0, count - (proxied.passed.get(title) ?? 0));
      total.direct += count;
      total.missing += missing;
      if (missing === 0) continue;
      const reason = REASONS.find(([titles]) => titles.test(title))?.[1];
      if (reason === undefined) total.unexplained++;
      console.log(`    ${title}: ${reason ?? `${NO_REASON}: ${proxied.failures.get(title) ?? "did not run"}`}`);
    }
  }
  await endScope();
  console.log(`${total.direct - total.missing} of the ${total.direct} tests that pass directly pass through the proxy`);
  return total.direct > 0 && total.unexplained === 0;
}
