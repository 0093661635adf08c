// Two PostgreSQL servers under Patroni, which uses the JSON gateway. The primary dies together with a member.
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { atEnd, freePorts, pause } from "@quorate/test-kit";
import type { Suite } from "./suite.ts";
import { PATRONI_PYTHON, patroni } from "./tools.ts";

const POSTGRES = "/usr/lib/postgresql";

export async function patroniSuite(suite: Suite): Promise<void> {
  if (!existsSync(POSTGRES)) throw new Error("PostgreSQL is missing; install Debian's package postgresql");
  const programs = join(POSTGRES, readdirSync(POSTGRES).sort().at(-1)!, "bin");
  const members = await suite.options.start();
  const ports = await freePorts(4);
  const { folder } = suite;
  // PostgreSQL refuses to run as root, and the other user may not reach the checkout.
  const asUser = process.getuid?.() === 0 ? ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] : [];
  chmodSync(folder, 0o777);
  cpSync(patroni(), join(folder, "python"), { recursive: true });
  const stopPostgres = (at: number): void => {
    const file = join(folder, `p${at}/postmaster.pid`);
    try {
      process.kill(Number.parseInt(readFileSync(file, "utf8"), 10), "SIGQUIT");
    } catch {
      // It has not started, or has ended.
    }
  };
  const start = (at: number) => {
    const [api, sql] = [ports[at], ports[2 + at]].map((port) => ({
      listen: `127.0.0.1:${port}`,
      connect_address: `127.0.0.1:${port}`,
    }));
    const config = {
      ...{ scope: "test", name: `p${at}`, restapi: api },
      etcd3: { hosts: members.urls.map((url) => new URL(url).host) },
      bootstrap: { dcs: { ttl: 20, loop_wait: 2, retry_timeout: 5 }, initdb: ["no-sync"] },
      postgresql: {
        ...{ ...sql, data_dir: join(folder, `p${at}`), bin_dir: programs, pgpass: join(folder, `pgpass${at}`) },
        authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
        parameters: { unix_socket_directories: folder },
        basebackup: [{ checkpoint: "fast" }, "no-sync"],
      },
    };
    writeFileSync(join(folder, `${at}.yml`), JSON.stringify(config));
    atEnd(async () => {
      stopPostgres(at);
      await pause(1000);
    });
    const environment = ["env", `HOME=${folder}`, `PYTHONPATH=${join(folder, "python")}`];
    return suite.background(`p${at}`, [...asUser, ...environment, PATRONI_PYTHON, "-m", "patroni", `${at}.yml`]);
  };
  const sql = (at: number, query: string): Promise<string> =>
    suite.line([join(programs, "psql"), "-At", "-h127.0.0.1", `-p${ports[2 + at]}`, "-Upostgres", "-c", query]);
  const stateOf = (at: number): Promise<string> => suite.line(["curl", "-s", `127.0.0.1:${ports[at]}/patroni`]);

  const first = start(0);
  if (
    !(await suite.check("the first server becomes the primary", /"running".*"role": "primary"/, () => stateOf(0), 90))
  )
    throw new Error(first.read().slice(-3000));
  start(1);
  await sql(0, "create table t as select 42");
  await suite.check("the second server replicates", /^42/, () => sql(1, "table t"), 90);
  await pause(3000);
  first.child.kill("SIGKILL");
  stopPostgres(0);
  await suite.fault(members);
  await suite.check(
    "the second server becomes the primary when the lease ends",
    /^f$/,
    () => sql(1, "select pg_is_in_recovery()"),
    90,
  );
  await suite.check("the new primary accepts writes", /INSERT/, () => sql(1, "insert into t values (43)"));
}
