// Increments a counter in a session. Each increment must be applied once, and appear once in a watch and in the audit log.
import { deepStrictEqual } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { cmd } from "@quorate/client";
import { auditOf, verifyAudit } from "@quorate/client/audit";
import { createVerifier } from "@quorate/client/receipts";
import { pause } from "@quorate/test-kit";
import type { Soak, Workload } from "../soak.ts";
import { connectAs } from "../users.ts";

const NAME = "counter";
const KEY = "audited:counter";
const MEAN_PAUSE_MS = 500;

export async function counter({ journal, replicas, rng }: Soak): Promise<Workload> {
  await replicas.run("AUDIT.RULE", "ADD", KEY);
  const app = connectAs("app", replicas.urls);
  const watch = app.watch({ key: KEY });
  await watch.started;
  let count = 0;
  return {
    name: NAME,
    async run() {
      while (!journal.isOver) {
        deepStrictEqual({ counter: await journal.commit(NAME, app, cmd.incr(KEY)) }, { counter: ++count });
        const revision = await journal.commit(NAME, app, cmd.revision(KEY));
        deepStrictEqual({ watched: (await watch.next()).value?.revision }, { watched: revision });
        await pause(rng.exponential(MEAN_PAUSE_MS));
      }
      await watch.return();
    },
    async check({ genesisFile, httpUrl, name }) {
      const admin = connectAs("admin", httpUrl);
      const value = Number(await journal.commit(NAME, admin, cmd.get(KEY)));
      const verifier = await createVerifier(readFileSync(genesisFile, "utf8"));
      const { trails } = await verifyAudit(await journal.repeat(NAME, () => auditOf(admin).export(verifier)), verifier);
      const { entries, trimmed } = trails.find(({ trail }) => trail === "keys")!;
      const audited = trimmed + entries.filter(({ args, user }) => user === "app" && args[0] === KEY).length;
      deepStrictEqual({ name, value, audited }, { name, value: count, audited: count });
    },
  };
}
