// Draws tables and plots from the files in docs/experiments. In a page, `<!-- table NAME -->` and `<!-- end -->` enclose the table
// of that name. `<!-- table NAME | column | column -->` selects columns, and `<!-- origin NAME -->` says how the table was measured.
// `<!-- summary LANGUAGE -->` is the table of a README, and `<!-- sizing cores -->` the calculated rates of performance.md.
// `<!-- returns members -->` compares how Quorate and etcd get a failed member back.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { readExperiment } from "../../bench/read-experiment.ts";
import { numberOf, printOrigin, printTable } from "../../bench/tables.ts";
import type { Experiment } from "../../packages/sim/src/cli/experiment.ts";
import { barChart, lineChart, printNumber } from "./plots.ts";

type Row = Readonly<Record<string, unknown>>;

const ROOT = join(import.meta.dirname, "../..");
const EXPERIMENTS = join(ROOT, "docs/experiments");
const BLOCK = /(<!-- (table|origin|summary|sizing|returns) (.+?) -->\n)[\s\S]*?(<!-- end -->)/g;

/**
 * Regenerates the plots, and the tables in the Markdown pages, from the saved benchmark results. Returns the new text of each
 * plot and each such page, keyed by its path in the repository.
 */
export function figureFiles(): ReadonlyMap<string, string> {
  const tables = new Tables(readdirSync(EXPERIMENTS).map((name) => readExperiment(join(EXPERIMENTS, name))));
  const draw = (kind: string, words: string): string => {
    const [name = "", ...columns] = words.split(" | ");
    if (kind === "summary") return summary(tables, name === "zh" ? 1 : 0);
    if (kind === "sizing") return sizing(tables);
    if (kind === "returns") return returns(tables);
    if (kind === "origin") return `Measured with ${printOrigin(tables.experimentOf(name))}.`;
    const select = (row: Row): Row => Object.fromEntries(columns.map((column) => [column, cellOf(row, column)]));
    return printTable(columns.length === 0 ? tables.rows(name) : tables.rows(name).map(select));
  };
  const paths = ["", "docs", "docs/reference"].flatMap((folder) =>
    readdirSync(join(ROOT, folder)).map((name) => join(folder, name)),
  );
  const pages = paths
    .filter((path) => path.endsWith(".md"))
    .map((path) => [path, readFileSync(join(ROOT, path), "utf8")] as const)
    .filter(([, text]) => text.search(BLOCK) >= 0)
    .map(([path, text]) => {
      const drawn = text.replace(BLOCK, (_, start, kind, words, end) => `${start}\n${draw(kind, words)}\n\n${end}`);
      return [path, drawn] as const;
    });
  const pictures = Object.entries(plots(tables)).map(([name, svg]) => [`docs/pictures/${name}.svg`, svg] as const);
  return new Map([...pages, ...pictures]);
}

class Tables {
  readonly #experiments: readonly Experiment[];

  constructor(experiments: readonly Experiment[]) {
    this.#experiments = experiments;
  }

  experimentOf(name: string): Experiment {
    const found = this.#experiments.filter(({ tables }) => name in tables);
    if (found.length !== 1)
      throw new Error(`${found.length} files of docs/experiments have the table "${name}"; one must`);
    return found[0]!;
  }

  rows(name: string): readonly Row[] {
    return this.experimentOf(name).tables[name] as readonly Row[];
  }

  column(name: string, column: string): readonly number[] {
    return this.rows(name).map((row) => numberOf(cellOf(row, column))!);
  }

  /** Returns the number in `column` of the first row of table `name` whose cells, joined by spaces, match the pattern. */
  figure(name: string, pattern: RegExp, column: string): number {
    const row = this.rows(name).find((cells) => pattern.test(Object.values(cells).join(" ")));
    if (row === undefined) throw new Error(`the table "${name}" has no row ${pattern}`);
    return numberOf(cellOf(row, column))!;
  }

  /** Returns the name of a peer with its version, such as `etcd 3.7.4`. */
  peer(name: string): string {
    return this.experimentOf("rates").notes.find((note) => new RegExp(`^${name} v?\\d`).test(note))!;
  }
}

function cellOf(row: Row, column: string): unknown {
  if (!(column in row)) throw new Error(`no column "${column}"; use one of ${Object.keys(row).join(" | ")}`);
  return row[column];
}

function plots(tables: Tables): Readonly<Record<string, string>> {
  const loads = tables.rows("rates").map(({ load }) => String(load));
  const kill = (column: string): readonly number[] => tables.column("failover: kill", column);
  return {
    rate: barChart("Commands per second", loads, [
      { name: "Quorate", values: tables.column("rates", "Quorate: per second") },
      { name: tables.peer("etcd"), values: tables.column("rates", "etcd: per second") },
    ]),
    regions: barChart(
      "Mean latency in milliseconds, simulated",
      tables.rows("regions: cases").map((row) => String(row["case"])),
      ["window of 16", "no window", "best leader"].map((name) => ({
        name,
        values: tables.column("regions: cases", name),
      })),
    ),
    failover: lineChart(
      "Acknowledged writes, % of the scheduled rate",
      "seconds after kill -9 of a replica; for etcd, of the leader",
      kill("s"),
      200,
      [
        { name: "Quorate", values: kill("Quorate, %") },
        { name: tables.peer("etcd"), values: kill("etcd, %") },
      ],
    ),
  };
}

/** Returns the table of the rates at which the busiest replica would use one core. */
function sizing(tables: Tables): string {
  const loads = [
    ["`SET`, 64 connections", "rates", /^writes, 64 connections \d/],
    ["`SET`, pipelined", "rates", /^writes, 64 connections ×/],
    ["`GET`, 64 connections", "rates", /^reads, 64/],
    ["etcd put, 48 connections", "etcd: rates", /^put, 48 /],
    ["etcd range, 48 connections", "etcd: rates", /^range, 48 /],
    ["BullMQ job", "jobs", /^50 /],
    ["ERC-20 transfer, four members", "ledger", /^ERC-20 transfer 64/],
  ] as const;
  return printTable(
    loads.map(([load, name, row]) => {
      const cpu = tables.figure(name, row, name === "ledger" ? "CPU µs" : "Quorate: CPU µs");
      return {
        load,
        "measured: CPU µs of one replica": cpu,
        "calculated: per second": Number((1e6 / cpu).toPrecision(2)),
      };
    }),
  );
}

/** Returns the table of the faults that stop a member from serving: how soon it serves again, and the errors at the others. */
function returns(tables: Tables): string {
  const faults = [/`kill -9`/, /frozen/, /disconnected/, /cannot send/, /cannot receive/];
  const columns = ["it serves again after, ms", "errors at healthy members"].flatMap((column) =>
    ["Quorate", "etcd"].map((system) => [system, column] as const),
  );
  return printTable(
    faults.map((fault) => ({
      fault: fault.source,
      ...Object.fromEntries(
        columns.map(([system, column]) => [
          `${system}: ${column}`,
          tables.figure(`failover: ${system}`, fault, column),
        ]),
      ),
    })),
  );
}

interface SummaryRow {
  /** The label in English and in Chinese. */
  readonly labels: readonly [string, string];
  /** The figure of Quorate, and that of the other system. */
  readonly figures: readonly number[];
  readonly other: "etcd" | "Redis";
}

/** Returns the rows of the READMEs. They include the largest loss of the overview against etcd, and that against Redis. */
function summaryRows(tables: Tables): readonly SummaryRow[] {
  const rates = (name: string, row: RegExp, other: SummaryRow["other"] = "etcd") => ({
    figures: ["Quorate", other].map((system) => tables.figure(name, row, `${system}: per second`)),
    other,
  });
  const afterKill = (column: string) => ({
    figures: ["Quorate", "etcd"].map((system) => tables.figure(`failover: ${system}`, /^`kill/, column)),
    other: "etcd" as const,
  });
  const lossy = tables.rows("loss: latency").find((row) => row["case"] === "1 % lost")!;
  return [
    { labels: ["Pause when a member dies, ms", "一个成员宕机时的停顿，毫秒"], ...afterKill("longest pause, ms") },
    {
      labels: ["Restart of that member under load, ms", "该成员在负载下重启，毫秒"],
      ...afterKill("it serves again after, ms"),
    },
    {
      labels: ["Write across five regions with 1 % packet loss, ms", "跨五个区域写入，丢包 1 %，毫秒"],
      // Each cell begins with the mean.
      figures: ["with lanes", "etcd"].map((column) => Number.parseInt(String(lossy[column]), 10)),
      other: "etcd",
    },
    {
      labels: ["Writes per second, 64 clients", "每秒写入，64 个客户端"],
      ...rates("rates", /^writes, 64 connections \d/),
    },
    {
      labels: ["Writes per second, with proxy, TLS and a user", "每秒写入，使用代理、TLS 和用户"],
      ...rates("secure", /^writes, 64 connections \d/),
    },
    {
      labels: ["Writes per second, etcd's protocol", "每秒写入，etcd 协议"],
      ...rates("etcd: rates", /^put, 48 /),
    },
    {
      labels: ["Writes per second, pipelined", "每秒写入，使用流水线"],
      ...rates("rates", /^writes, 64 connections ×/, "Redis"),
    },
  ];
}

/** Returns the benchmark summary table of the READMEs, in English (`language` 0) or in Chinese (1). */
function summary(tables: Tables, language: 0 | 1): string {
  const others = ["etcd", "Redis"];
  const lines = summaryRows(tables).map(({ figures, labels, other }) => {
    const best = labels[0].endsWith(", ms") ? Math.min(...figures) : Math.max(...figures);
    const [own, theirs] = figures.map((figure) =>
      figure === best ? `**${printNumber(figure)}**` : printNumber(figure),
    );
    return `| ${[labels[language], own, ...others.map((name) => (name === other ? theirs : ""))].join(" | ")} |`;
  });
  return [
    `| | Quorate | ${others.map((name) => tables.peer(name)).join(" | ")} |`,
    "|---|---:|---:|---:|",
    ...lines,
  ].join("\n");
}
