// The file in docs/configuration.md and the table in docs/reference/metrics.md match the code.
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { scheduleBackups } from "@quorate/replica";
import { newPeerCounters, newRefusalCounters } from "@quorate/replica/internals";
import { createMetrics } from "@quorate/replica/open";
import { SILENT } from "@quorate/server";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { describe, expect, it } from "vitest";
import { parseDocument } from "yaml";
import { statusReport } from "../../../replica/test/status-report.ts";
import { EXAMPLE_GENESIS, SERVERS, SERVICES } from "../services/services.ts";
import { CONFIG_SCHEMA } from "./settings.ts";

const page = (name: string) => readFileSync(new URL(`../../../../docs/${name}.md`, import.meta.url), "utf8");

/** Returns the rows of the Markdown table that has this header line. */
function tableBelow(text: string, head: string): readonly string[] {
  const lines = text.split("\n");
  const at = lines.indexOf(head);
  expect(at, `a table ${head}`).toBeGreaterThan(0);
  const rest = lines.slice(at + 2);
  return rest.slice(
    0,
    rest.findIndex((line) => !line.startsWith("|")),
  );
}

describe("docs/configuration.md", () => {
  it("shows a valid file", () => {
    const [, example = ""] = /```yaml\n([\s\S]*?)```/.exec(page("configuration")) ?? [];
    expect(CONFIG_SCHEMA.safeParse(parseDocument(example).toJS()).error).toBeUndefined();
  });
});

describe("docs/reference/metrics.md", () => {
  it("lists every metric", async () => {
    const made = createMetrics();
    const { instruments } = made;
    const replica = createSoloReplica();
    for (const { start } of SERVERS) await (await start(testHost(replica, { instruments }))).close();
    Object.assign(replica, { genesis: { ...replica.genesis, ...EXAMPLE_GENESIS } });
    for (const service of SERVICES) await service.routes?.(testHost(replica, { instruments }));
    Object.assign(replica, { genesis: { ...replica.genesis, services: { ledger: { stake: {} } } } });
    for (const service of SERVICES) await service.start?.(testHost(replica, { instruments }));
    await scheduleBackups(replica, { everyHours: 1, keep: 1 }, { instruments, logger: SILENT }).stop();
    const peers = [
      {
        ...newPeerCounters(),
        lanes: 0,
        peer: 1,
        name: "b",
        role: "member" as const,
        up: true,
        queuedBytes: { blocks: 0, bulk: 0 },
      },
    ];
    const transport = () => ({ peers, refused: newRefusalCounters(), handshakes: 0 });
    made.watch({
      status: () => statusReport(),
      stats: () => ({
        keys: 1,
        caches: {
          keys: { bytes: 3, bytesMax: 24, hits: 5, misses: 2 },
          records: { bytes: 1, bytesMax: 8, hits: 0, misses: 0 },
        },
        databases: new Map(),
        data: { bytes: 66, bytesPeak: 66, bytesMax: 0, evicted: 0 },
        keyCounts: { hits: 0, misses: 0, expired: 0 },
        leases: 0,
        sessions: 0,
        derivedIndexes: { count: 0, bytes: 0 },
        scripts: 0,
        audit: {
          admin: { first: 1, last: 0 },
          keys: { first: 1, last: 0 },
          refused: { first: 1, last: 0 },
          flushes: { first: 1, last: 0 },
        },
        polls: { panels: 0, open: 0, ended: { approved: 0 } },
        tenants: [{ name: "shop", keys: 1, bytes: 66 }],
        suspended: 0,
        skips: { count: 0 },
        isUpgrading: false,
        isImporting: false,
        isOpenDespiteUsers: false,
        areMembersSelected: false,
        lastFlush: undefined,
      }),
      transport,
      directory: tmpdir(),
    });
    made.stop();
    const { text } = await instruments.scrape();
    const rows = [...text.matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\S+)$/gm)].map(([, name, help, type]) => {
      return `| \`${name}\` | ${type} | ${help} |`;
    });
    expect(rows.length).toBeGreaterThan(40);
    expect([...tableBelow(page("reference/metrics"), "| name | type | |")].sort()).toEqual(rows.sort());
  });
});
