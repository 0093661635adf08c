// A real Prometheus scrapes a cluster, and evaluates monitoring/alerts.yml unchanged.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, pause, RespClient, scaled, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { stringify } from "yaml";

const RULES = join(import.meta.dirname, "../monitoring/alerts.yml");
/** How long the cluster runs under load. Only the nightly workflow runs the scale `long`. */
const LOAD_SECONDS = scaled({ small: 35, all: 35, long: 600 });
const WRITES = 200;
const POLL = { timeout: 120_000, interval: 500 };
const NO_QUORUM = 'ALERTS{alertname="QuorateNoQuorum", alertstate="firing", severity="critical", job="quorate-shop"}';

interface Sample {
  readonly metric: object;
  readonly value: readonly [time: number, value: string];
}

/** Starts a Prometheus server that scrapes these targets, and returns a function that runs a query on it. */
async function startPrometheus(targets: readonly string[]): Promise<(query: string) => Promise<readonly Sample[]>> {
  const directory = temporaryDirectory("prometheus");
  const [port] = await freePorts(1);
  const config = {
    global: { scrape_interval: "2s", evaluation_interval: "2s" },
    rule_files: [RULES],
    scrape_configs: [{ job_name: "quorate-shop", static_configs: [{ targets }] }],
  };
  writeFileSync(join(directory, "prometheus.yml"), stringify(config));
  const flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", `--web.listen-address=127.0.0.1:${port}`];
  startProcess(["prometheus", ...flags], { cwd: directory });
  return async (query) => {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/query?${new URLSearchParams({ query })}`);
    return ((await response.json()) as { data: { result: readonly Sample[] } }).data.result;
  };
}

it.skipIf(spawnSync("prometheus", ["--version"]).status !== 0)(
  "a critical alert fires without a quorum and without any replica, and no alert fires under load",
  { timeout: 300_000 + 1000 * LOAD_SECONDS },
  async () => {
    const cluster = await startProcessCluster({ replicas: 3 });
    const query = await startPrometheus([0, 1, 2].map((index) => `127.0.0.1:${cluster.httpPort(index)}`));
    await expect.poll(() => query("quorate_server_ready == 1"), POLL).toHaveLength(3);

    const clients = await Promise.all([0, 1, 2].map((index) => RespClient.connect(cluster.redisPort(index))));
    for (const end = performance.now() + 1000 * LOAD_SECONDS; performance.now() < end;) {
      for (const client of clients) for (let key = 0; key < WRITES; key++) client.send(["INCR", `key ${key}`]);
      await Promise.all([...clients.map((client) => client.replies(WRITES)), pause(1000)]);
    }
    expect(await query('max_over_time(ALERTS{alertstate="firing"}[1h])')).toEqual([]);
    expect(await query('ALERTS{alertname="QuorateNoQuorum"}')).toEqual([]);

    await Promise.all([cluster.kill(1), cluster.kill(2)]);
    await expect.poll(() => query(NO_QUORUM), POLL).toHaveLength(1);

    await cluster.kill(0);
    await expect.poll(() => query("quorate_server_ready"), POLL).toEqual([]);
    // An evaluation after the last metrics have gone.
    const [now] = (await query("vector(1)"))[0]!.value;
    await expect.poll(() => query(`timestamp(${NO_QUORUM}) > ${now}`), POLL).toHaveLength(1);
  },
);
