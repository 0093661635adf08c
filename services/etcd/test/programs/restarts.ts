// etcd's Go client writes, and holds 1,000 watches and a lock, while each member restarts in turn.
import { beginScope, endScope, pause } from "@quorate/test-kit";
import type { Suite } from "./suite.ts";
import { load } from "./tools.ts";

/**
 * During a rolling restart, how long each member stays down, and the pause after it is up again. Together they are longer than
 * the lease of the lock that the test client holds, so the client keeps the lock only if it can renew the lease.
 */
const DOWN_MS = 2000;
const UP_MS = 2000;

export async function restartsSuite(suite: Suite): Promise<void> {
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    beginScope();
    await rollingRestart(suite, signal).finally(endScope);
  }
}

async function rollingRestart(suite: Suite, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
  const program = load();
  const members = await suite.options.start();
  const output = await suite.beside([program, members.urls.join(), "hold"], async () => {
    for (const index of members.urls.keys()) {
      await pause(UP_MS);
      await (signal === "SIGKILL" ? members.kill(index) : members.stop(index));
      await pause(DOWN_MS);
      await members.start(index);
    }
    await pause(UP_MS);
  });
  const line = /^\{"brokenWrites".*/m.exec(output)?.[0];
  if (line === undefined) throw new Error(output.slice(-3000));
  const { brokenWrites, closedWatches, keptLock, passedLock, refusedWrites, writers, wrongEvents } = JSON.parse(line);
  const claim = (text: string, holds: boolean) => suite.count(`${signal}: ${text}`, holds, `${line}\n${output}`);
  console.log(`     ${line}`);
  claim("no watch closes", closedWatches === 0);
  claim("each watch gets each event once, in order", wrongEvents === 0);
  claim("the lock stays, and then passes to the client that waits", keptLock === 1 && passedLock === 1);
  claim("no write is refused", refusedWrites === 0);
  if (signal === "SIGTERM") claim("no write loses its connection", brokenWrites === 0);
  else claim("only writes under way lose their connection", brokenWrites <= writers * members.urls.length);
}
