// The alert rules and the dashboard in monitoring/ fit the metrics of a replica.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

const folder = join(dirname(fileURLToPath(import.meta.url)), "../monitoring");
const read = (path: string): string => readFileSync(join(folder, path), "utf8");
/** The reference page lists all metrics; another test compares it with the code. */
const reference = read("../docs/reference/metrics.md");

interface Panel {
  readonly title: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number };
  readonly targets?: readonly { readonly expr: string }[];
}
const panels: readonly Panel[] = JSON.parse(read("grafana-dashboard.json")).panels;
const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));

function promtool(...args: readonly string[]): { readonly status: number | null; readonly output: string } {
  const { status, stderr, stdout } = spawnSync("promtool", args, { cwd: folder, encoding: "utf8" });
  return { status, output: `${stdout}${stderr}` };
}

describe("monitoring", () => {
  it("uses only metrics that exist", () => {
    const names = [...`${read("alerts.yml")} ${queries.join(" ")}`.matchAll(/quorate_\w+/g)].map(([name]) =>
      name.replace(/_bucket$/, ""),
    );
    expect(names.length).toBeGreaterThan(30);
    for (const name of names) expect(reference).toContain(`\`${name}\``);
  });

  it("has a dashboard without overlapping panels", () => {
    const places = panels.map(({ gridPos: { x, y } }) => `${x},${y}`);
    expect(new Set(places).size).toBe(panels.length);
    for (const { gridPos } of panels) expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24);
  });

  it.skipIf(promtool("--version").status !== 0)("has alerts and queries that Prometheus accepts", () => {
    expect(promtool("test", "rules", "alerts.test.yml")).toMatchObject({ status: 0 });
    const rules = queries.map((expr, nth) => ({
      record: `query:${nth}`,
      expr: expr.replaceAll("$__rate_interval", "1m"),
    }));
    const file = join(temporaryDirectory("rules"), "queries.yml");
    writeFileSync(file, stringify({ groups: [{ name: "dashboard", rules }] }));
    expect(promtool("check", "rules", file)).toMatchObject({ status: 0 });
    expect(parse(read("alerts.yml")).groups).toHaveLength(1);
  });
});
