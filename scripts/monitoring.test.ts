// The alert rules and the dashboard in monitoring/ fit the metrics of a replica and of the proxy.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { parse, stringify } from "yaml";

const folder = join(import.meta.dirname, "../monitoring");
const read = (path: string): string => readFileSync(join(folder, path), "utf8");
/** The reference pages that list all metrics. Other tests compare those pages with the code. */
const reference = read("../docs/reference/metrics.md") + read("../docs/reference/proxy.md");

const CASES = ["alerts.test.yml", "slow-alerts.test.yml"];

interface Panel {
  readonly title: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number };
  readonly targets?: readonly { readonly expr: string }[];
}
const panels: readonly Panel[] = JSON.parse(read("grafana-dashboard.json")).panels;
const queries = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));

interface Rule {
  readonly alert: string;
  readonly annotations: { readonly repair: string };
}
const alerts: readonly Rule[] = parse(read("alerts.yml")).groups[0].rules;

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

  it("has a test and a page for each alert", () => {
    for (const { alert, annotations } of alerts) {
      expect(CASES.map(read).join("")).toMatch(new RegExp(`\\b${alert}\\b`));
      const [page, anchor] = annotations.repair.split("#");
      const headings = read(`../${page}`).match(/(?<=^#+ ).*/gm)!;
      const anchors = headings.map((text) =>
        text
          .toLowerCase()
          .replaceAll(" ", "-")
          .replace(/[^\w-]/g, ""),
      );
      expect(anchors, alert).toContain(anchor);
    }
  });

  it("has an alert for each failure in the table of docs/repair.md", () => {
    const [, , ...rows] = /^\| What happened.*?\n\n/ms.exec(read("../docs/repair.md"))![0].trim().split("\n");
    expect(rows.length).toBeGreaterThan(10);
    for (const row of rows) {
      const named = row
        .split("|")
        .at(-2)!
        .match(/Quorate\w+/g) ?? ["no alert"];
      expect(
        alerts.map(({ alert }) => alert),
        row,
      ).toEqual(expect.arrayContaining(named));
    }
  });

  it("shows one cluster in the dashboard", () => {
    for (const query of queries) expect(query).not.toMatch(/quorate_\w+\b(?!\{job="(proxy-)?\$job")/);
  });

  it("has a dashboard without overlapping panels", () => {
    const places = panels.map(({ gridPos: { x, y } }) => `${x},${y}`);
    expect(new Set(places).size).toBe(panels.length);
    for (const { gridPos } of panels) expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24);
  });

  it.skipIf(promtool("--version").status !== 0)("has alerts and queries that Prometheus accepts", () => {
    expect(promtool("test", "rules", ...CASES)).toMatchObject({ status: 0 });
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
