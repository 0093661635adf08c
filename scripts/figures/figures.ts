// Draws tables and plots from the files in docs/experiments. In a page, `<!-- table NAME -->` and `<!-- end -->` enclose the table
// of that name. `<!-- table NAME | column | column -->` selects columns, and `<!-- origin NAME -->` says how the table was measured.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readExperiment } from "../../bench/read-experiment.ts";
import { numberOf, printOrigin, printTable } from "../../bench/tables.ts";
import type { Experiment } from "../../packages/sim/src/cli/experiment.ts";
import { barChart, lineChart, printNumber } from "./plots.ts";

type Row = Readonly<Record<string, unknown>>;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const EXPERIMENTS = join(ROOT, "docs/experiments");
const BLOCK = /(<!-- (table|origin|summary) (.+?) -->\n)[\s\S]*?(<!-- end -->)/g;

/**
 * Regenerates the plots, and the tables in the Markdown pages, from the saved benchmark results. Returns the new text of each
 * plot and each such page, keyed by its path in the repository.
 */
export function figureFiles(): ReadonlyMap<string, string> {
  const tables = new Tables(readdirSync(EXPERIMENTS).map((name) => readExperiment(join(EXPERIMENTS, name))));
  const draw = (kind: string, words: string): string => {
    const [name = "", ...columns] = words.split(" | ");
    if (kind === "summary") return summary(tables, name === "zh" ? 1 : 0);
    if (kind === "origin") return `Measured with ${printOrigin(tables.experimentOf(name))}.`;
    const select = (row: Row): Row => Object.fromEntries(columns.map((column) => [column, cellOf(row, column)]));
    return printTable(columns.length === 0 ? tables.rows(name) : tables.rows(name).map(select));
  };
  const paths = ["", "docs"].flatMap((folder) => readdirSync(join(ROOT, folder)).map((name) => join(folder, name)));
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

  get etcd(): string {
    return this.experimentOf("compare").notes.find((note) => /^etcd \d/.test(note))!;
  }
}

function cellOf(row: Row, column: string): unknown {
  if (!(column in row)) throw new Error(`no column "${column}"; use one of ${Object.keys(row).join(" | ")}`);
  return row[column];
}

function plots(tables: Tables): Readonly<Record<string, string>> {
  const loads = tables.rows("compare").map(({ load }) => String(load));
  const beside = (column: string) => [
    { name: "Quorate", values: tables.column("compare", column) },
    { name: tables.etcd, values: tables.column("compare", `etcd: ${column}`) },
  ];
  const kill = (column: string): readonly number[] => tables.column("failover: kill", column);
  return {
    rate: barChart("Commands per second", loads, beside("commands/s")),
    latency: barChart("Median latency, ms", loads, beside("median ms")),
    failover: lineChart(
      "Acknowledged writes, % of the scheduled rate",
      "seconds after kill -9 of a replica; for etcd, of the leader",
      kill("s"),
      200,
      [
        { name: "Quorate", values: kill("Quorate, %") },
        { name: tables.etcd, values: kill("etcd, %") },
      ],
    ),
  };
}

interface SummaryRow {
  /** The label in English and in Chinese. */
  readonly labels: readonly [string, string];
  readonly protocol: string;
  /** The figure of Quorate, and that of the peer if there is one. */
  readonly figures: readonly number[];
  readonly peer: string;
}

function summaryRows(tables: Tables): readonly SummaryRow[] {
  const { etcd } = tables;
  const cells = (name: string, row: RegExp, ...columns: readonly string[]) =>
    columns.map((column) => tables.figure(name, row, column));
  const rate = (name: string, load: RegExp) => ({
    protocol: "Redis",
    figures: cells(name, load, "commands/s", "etcd: commands/s"),
    peer: etcd,
  });
  const put = (load: RegExp) => ({
    protocol: "etcd",
    figures: cells("etcd: rates", load, "requests/s", "etcd: requests/s"),
    peer: etcd,
  });
  const redis = (name: string, load: RegExp, column: string) => ({
    protocol: "Redis",
    figures: cells(name, load, column, "Redis"),
    peer: tables.experimentOf(name).notes[0]!,
  });
  const pause = (system: string, fault: RegExp) => tables.figure(`failover: ${system}`, fault, "longest pause, ms");
  const ownPause = (fault: RegExp) => ({
    protocol: "Redis",
    figures: cells("proxy: pauses", fault, "pause, ms"),
    peer: "",
  });
  const ledger = (clients: number, column: string) => ({
    protocol: "JSON-RPC",
    figures: ["ERC-20 transfer", "CometBFT"].map((load) =>
      tables.figure("ledger", new RegExp(`^4 of 4 ${clients} ${load}`), column),
    ),
    peer: tables
      .rows("ledger")
      .map(({ load }) => String(load))
      .find((load) => load.startsWith("CometBFT"))!,
  });
  return [
    {
      labels: [
        "pause of the other clients when a replica or the leader is killed, ms",
        "杀掉一个副本或领导者时其他客户端的停顿，毫秒",
      ],
      protocol: "Redis",
      figures: [pause("Quorate", /^`kill -9` of one/), pause("etcd", /^`kill -9` of the leader/)],
      peer: etcd,
    },
    {
      labels: [
        "pause behind the proxy when the client's own replica is killed, ms",
        "使用代理时，客户端所连副本被杀掉后的停顿，毫秒",
      ],
      ...ownPause(/^killed/),
    },
    { labels: ["the same when that replica freezes, ms", "同上，该副本冻结时，毫秒"], ...ownPause(/^frozen/) },
    { labels: ["writes per second, 64 connections", "每秒写入，64 个连接"], ...rate("compare", /^writes, 64 conn/) },
    {
      labels: ["linearizable reads per second, 64 connections", "每秒线性一致读取，64 个连接"],
      ...rate("compare", /^reads, 64 conn/),
    },
    { labels: ["writes per second, 1 connection", "每秒写入，1 个连接"], ...rate("compare", /^writes, 1 conn/) },
    {
      labels: ["the same on a slow disk, compared with etcd's leader", "同上，慢速磁盘，与 etcd 的领导者相比"],
      ...rate("slow-syncs", /leader/),
    },
    {
      labels: ["puts per second, 64 callers, after a warm-up of 20 s", "每秒 put，64 个调用方，预热 20 秒后"],
      ...put(/^put, after/),
    },
    { labels: ["the same after a long warm-up", "同上，充分预热后"], ...put(/^put \d/) },
    {
      labels: ["`SET` per second, 64 connections", "每秒 `SET`，64 个连接"],
      ...redis("jobs: SET", /^64 /, "writes/s"),
    },
    {
      labels: ["BullMQ jobs per second, 50 at once", "每秒 BullMQ 任务，并发 50 个"],
      ...redis("jobs", /^50 /, "jobs/s"),
    },
    {
      labels: ["time of a ledger transaction, 1 client, ms", "一笔账本交易的耗时，1 个客户端，毫秒"],
      ...ledger(1, "median ms"),
    },
    {
      labels: ["ledger transactions per second, 64 clients", "每秒账本交易，64 个客户端"],
      ...ledger(64, "per second"),
    },
  ];
}

/** Returns the benchmark summary table of the READMEs, in English (`language` 0) or in Chinese (1). */
function summary(tables: Tables, language: 0 | 1): string {
  const lines = summaryRows(tables).map(({ figures, labels, peer, protocol }) => {
    const best = labels[0].endsWith(", ms") ? Math.min(...figures) : Math.max(...figures);
    const [own, other = ""] = figures.map((figure) =>
      figure === best && peer !== "" ? `**${printNumber(figure)}**` : printNumber(figure),
    );
    return `| ${[labels[language], protocol, own, other, peer].join(" | ")} |`;
  });
  const heads = ["| | Quorate's protocol | Quorate | peer | |", "| | Quorate 的协议 | Quorate | 同类系统 | |"];
  return [heads[language], "|---|---|---:|---:|---|", ...lines].join("\n");
}
