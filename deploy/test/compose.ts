// Runs the Compose file with the real Compose program, and disturbs it under load.
import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually, type RedisTarget, redis, run, runSteps, Writes } from "./steps.ts";

const FILES = ["-f", "deploy/compose/compose.yaml", "-f", join(process.env["STATE"]!, "limits.yaml")];

const compose = (words: string) => run("docker-compose", [...FILES, ...words.split(" ")]);

/**
 * The Compose arguments that start the containers. They include `--no-recreate` because of Podman: it reports the network of a
 * running container in another form than Compose expects, so Compose would consider each container outdated and create it again.
 */
const UP = "up -d --no-recreate";

let token = "";
let writes: Writes;
/** Runs a command of docs/compose.md. `scripts/deploy-pages.all.test.ts` checks that these commands match the page. */
const documented = (line: string) =>
  run("sh", [
    "-ec",
    `export QUORATE_TOKEN=${token}; ${line.replace("docker compose", `docker-compose ${FILES.join(" ")}`)}`,
  ]);
const at = (port: number): RedisTarget => ({ host: "127.0.0.1", port, token });

async function getText(port: number, path: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { authorization: `Bearer ${token}` } });
  assert.equal(response.status, 200, `${port}${path}`);
  return await response.text();
}

const get = async (port: number, path: string) => JSON.parse(await getText(port, path));

/** Waits until all three members are ready, and resolves with their public keys by name. */
function members(): Promise<Readonly<Record<string, string>>> {
  return eventually(async () => {
    // Without a message, a failed `assert.ok` parses this file to make one, which can block the test's writers for 20 s.
    for (const port of [8001, 8002, 8003]) assert.ok((await get(port, "/v1/status")).ready, `${port} is not ready`);
    const report: { members: { name: string; key: string; state: string }[] } = await get(8001, "/v1/members");
    assert.deepEqual(report.members.map(({ name, state }) => `${name} ${state}`).sort(), ["a up", "b up", "c up"]);
    return Object.fromEntries(report.members.map(({ key, name }) => [name, key]));
  });
}

await runSteps(
  {
    async "compose up on empty volumes gives three replicas that refuse anonymous clients"() {
      await compose(UP);
      token = await documented(
        "export QUORATE_TOKEN=$(docker compose exec -T a cat /secrets/admin.token); printenv QUORATE_TOKEN",
      );
      await members();
      assert.equal(await redis(at(7001), "SET greeting hello"), "+OK");
      assert.match(await redis({ host: "127.0.0.1", port: 7002 }, "GET greeting"), /^-NOAUTH/);
      assert.equal(await compose(`exec -T -e QUORATE_TOKEN=${token} c quorate call GET greeting`), '"hello"');
      const { services } = JSON.parse(await compose("config --format json"));
      await run("docker-compose", [...FILES, "exec", "-T", "a", ...services.a.healthcheck.test.slice(1)]);
      await eventually(() =>
        run("docker-compose", [...FILES, "exec", "-T", "proxy", ...services.proxy.healthcheck.test.slice(1)]),
      );
      writes = new Writes(at(6380));
    },

    async "the commands to list the members, to raise the level and to back up succeed"() {
      await documented("docker compose exec -e QUORATE_TOKEN b quorate member list");
      await documented("docker compose exec -e QUORATE_TOKEN a quorate level raise");
      assert.match(
        await documented("docker compose exec -e QUORATE_TOKEN a quorate backup /data/monday.backup"),
        /commit/,
      );
    },

    async "a client of the proxy gets no error when a replica is killed"() {
      const { errors, figures } = await writes.during(async () => {
        await documented("docker compose kill a");
        assert.equal(await redis(at(7003), "INCR counter"), ":1");
        await compose(UP);
        await members();
      });
      assert.deepEqual(errors, []);
      return `${figures}; ${await writes.check(at(7001))}`;
    },

    async "a patch is rolled in and out, and the counters return by themselves"() {
      let upgrading = "";
      for (const image of ["localhost/patch", "localhost/quorate"])
        for (const [place, name] of ["a", "b", "c"].entries()) {
          const others = new Writes(at(7001 + ((place + 1) % 3)), `${image}/${name}`);
          const restart = async (): Promise<void> => {
            await run("env", [`IMAGE=${image}`, "docker-compose", ...FILES, "up", "-d", "--no-deps", name]);
            await members();
          };
          const { errors } = await others.during(async () =>
            assert.deepEqual((await writes.during(restart)).errors, []),
          );
          assert.deepEqual(errors, []);
          await others.check(at(7001 + place));
          upgrading += /^quorate_upgrade_open (\d)$/m.exec(await getText(8001 + place, "/metrics"))?.[1];
        }
      assert.equal(upgrading, "110110");
    },

    async "a deleted volume is replaced without a command"() {
      const before = await members();
      await documented("docker compose down --volumes c");
      await documented("docker compose up -d --no-recreate");
      assert.notEqual((await members())["c"], before["c"]);
      return await writes.check(at(7003));
    },

    async "compose down and up keep the data"() {
      await compose("down");
      await compose(UP);
      await members();
      return await writes.check();
    },

    async "the load balancer avoids a killed replica, and Prometheus reads all replicas"() {
      await compose(`--profile full ${UP} balancer prometheus`);
      await eventually(async () => {
        const { data } = await get(9090, "/api/v1/query?query=sum(quorate_server_ready{job='quorate'})");
        assert.equal(data.result[0]?.value[1], "3");
      });
      assert.ok((await get(9090, "/api/v1/rules")).data.groups[0].rules.length > 0);
      await compose("kill b");
      // Until then, a connection to b may be closed without a reply.
      for (const server of ["redis", "http"])
        await eventually(async () =>
          assert.match(await compose("--profile full logs balancer"), RegExp(`${server}/b is DOWN`)),
        );
      for (let count = 0; count < 6; count++) {
        assert.equal(await redis(at(6379), "INCR counter"), `:${count + 2}`);
        assert.ok((await get(8000, "/v1/status")).ready);
      }
    },
  },
  async () => `${await compose("ps -a")}\n${await compose("--profile full logs --tail 20")}`,
);
