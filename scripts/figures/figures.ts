// Draws tables and plots from the files in docs/experiments. In a page, `<!-- table NAME -->` and `<!-- end -->` enclose the table
// of that name. `<!-- table NAME | column | column -->` selects columns, and `<!-- origin NAME -->` says how the table was measured.
// `<!-- summary LANGUAGE -->` is the table of a README, and `<!-- sizing cores -->` the calculated rates of performance.md.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { readExperiment } from "../../bench/read-experiment.ts";
import { numberOf, printOrigin, printTable } from "../../bench/tables.ts";
import type { Experiment } from "../../packages/sim/src/cli/experiment.ts";
import { barChart, lineChart, printNumber } from "./plots.ts";

type Row = Readonly<Record<string, unknown>>;

const ROOT = join(import.meta.dirname, "../..");
const EXPERIMENTS = join(ROOT, "docs/experiments");
const BLOCK = /(<!-- (table|origin|summary|sizing) (.+?) -->\n)[\s\S]*?(<!-- end -->)/g;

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

interface SummaryRow {
  /** The label in English and in Chinese. */
  readonly labels: readonly [string, string];
  readonly protocol: string;
  /** The figure of Quorate, and that of the peer. */
  readonly figures: readonly number[];
  readonly peer: string;
}

/** Returns the rows of the READMEs. They include the largest loss of the overview against etcd, and that against Redis. */
function summaryRows(tables: Tables, language: 0 | 1): readonly SummaryRow[] {
  const rates = (name: string, row: RegExp, peer: string, protocol = "Redis") => ({
    protocol,
    figures: ["Quorate", peer].map((system) => tables.figure(name, row, `${system}: per second`)),
    peer: tables.peer(peer),
  });
  const afterKill = (column: string) => ({
    protocol: "Redis",
    figures: ["Quorate", "etcd"].map((system) => tables.figure(`failover: ${system}`, /^`kill/, column)),
    peer: tables.peer("etcd"),
  });
  return [
    {
      labels: [
        "pause of the other clients when a replica or the leader is killed, ms",
        "杀掉一个副本或领导者时其他客户端的停顿，毫秒",
      ],
      ...afterKill("longest pause, ms"),
    },
    {
      labels: [
        "time until that member serves again, at 2,000 writes a second, ms",
        "该成员恢复服务所需的时间，负载为每秒 2,000 次写入，毫秒",
      ],
      ...afterKill("it serves again after, ms"),
    },
    {
      labels: ["mean latency of a write in five regions, simulated, ms", "五个区域中写入的平均延迟，模拟，毫秒"],
      protocol: "–",
      figures: ["window of 16", "best leader"].map((column) =>
        tables.figure("regions: cases", /^five regions \d/, column),
      ),
      peer: ["ideal leader", "理想的领导者"][language]!,
    },
    {
      labels: ["writes per second, 64 connections", "每秒写入，64 个连接"],
      ...rates("rates", /^writes, 64 connections \d/, "etcd"),
    },
    { labels: ["writes per second, 1 connection", "每秒写入，1 个连接"], ...rates("rates", /^writes, 1 /, "etcd") },
    {
      labels: ["puts per second, 48 connections", "每秒 put，48 个连接"],
      ...rates("etcd: rates", /^put, 48 /, "etcd", "etcd"),
    },
    {
      labels: ["writes per second, 64 connections with pipelines", "每秒写入，64 个连接，使用流水线"],
      ...rates("rates", /^writes, 64 connections ×/, "Redis"),
    },
    {
      labels: ["ledger transactions per second, 64 clients", "每秒账本交易，64 个客户端"],
      protocol: "JSON-RPC",
      figures: [/^ERC-20 transfer 64/, /^CometBFT 64/].map((load) => tables.figure("ledger", load, "per second")),
      peer: tables.peer("CometBFT"),
    },
  ];
}

/** Returns the benchmark summary table of the READMEs, in English (`language` 0) or in Chinese (1). */
function summary(tables: Tables, language: 0 | 1): string {
  const lines = summaryRows(tables, language).map(({ figures, labels, peer, protocol }) => {
    const best = labels[0].endsWith(", ms") ? Math.min(...figures) : Math.max(...figures);
    const [own, other] = figures.map((figure) =>
      figure === best ? `**${printNumber(figure)}**` : printNumber(figure),
    );
    return `| ${[labels[language], protocol, own, other, peer].join(" | ")} |`;
  });
  const heads = ["| | Quorate's protocol | Quorate | peer | |", "| | Quorate 的协议 | Quorate | 同类系统 | |"];
  return [heads[language], "|---|---|---:|---:|---|", ...lines].join("\n");
}
