// The newest clients with their defaults, over TLS and with the user of docs/server.md, or with only a token. Each program prints its
// replies and push messages, and must print the same with Redis 8. Some need Python, Go, or Java with Maven.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { freePorts, RespClient, temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { readPage } from "../../../../packages/node/test/cli/page-shell.ts";
import { startSecure } from "../../../../packages/node/test/cli/secure-cluster.ts";
import { hasRedis8, REDIS_8, RedisServer } from "../module/compare/redis-server.ts";
import { type AfterKill, CLIENTS, testFailover } from "./failover.ts";
import { begin, run } from "./tools.ts";

const INSTALL_MS = 600_000;
const RULES = /USER\.SET web PASSWORD another-secret (.*)/.exec(readPage("docs/server.md"))![1]!.split(" ");

interface Language {
  readonly name: string;
  readonly clients: readonly string[];
  readonly isLarge?: true;
  /**
   * Returns the command line that installs this language's Redis clients into `directory`. If the program that the command line
   * starts is not installed, the tests of these clients are skipped.
   */
  install(directory: string): readonly string[];
  /**
   * Returns the command line that runs a client, without the server's URL, which follows it. The client trusts the certificate
   * authority in the file `ca`.
   */
  command(directory: string, client: string, ca: string): Promise<readonly string[]> | readonly string[];
}

const LANGUAGES: readonly Language[] = [
  {
    name: "Node.js",
    clients: ["ioredis", "node-redis"],
    install: () => [process.execPath, "--check", "defaults.mjs"],
    command: (_, client, ca) => ["env", `NODE_EXTRA_CA_CERTS=${ca}`, process.execPath, "defaults.mjs", client],
  },
  {
    name: "Python",
    clients: ["redis-py"],
    install: (directory) => [
      "python3",
      "-m",
      "pip",
      "install",
      "--target",
      directory,
      "-c",
      "requirements.txt",
      "redis",
    ],
    command: (directory, _, ca) => ["env", `PYTHONPATH=${directory}`, `SSL_CERT_FILE=${ca}`, "python3", "defaults.py"],
  },
  {
    name: "Go",
    clients: ["go-redis", "rueidis"],
    isLarge: true,
    install: (directory) => ["go", "build", "-o", directory, "./defaults"],
    command: (directory, client, ca) => ["env", `SSL_CERT_FILE=${ca}`, join(directory, "defaults"), client],
  },
  {
    name: "Java",
    clients: ["Jedis", "Lettuce"],
    isLarge: true,
    install: (directory) => ["mvn", "--batch-mode", "dependency:copy-dependencies", `-DoutputDirectory=${directory}`],
    async command(directory, client, ca) {
      await run("keytool", ["-importcert", "-noprompt", "-file", ca, "-keystore", `${ca}.p12`, "-storepass", "public"]);
      const trust = [`-Djavax.net.ssl.trustStore=${ca}.p12`, "-Djavax.net.ssl.trustStorePassword=public"];
      return ["java", ...trust, "-cp", join(directory, "*"), "Defaults.java", client];
    },
  },
];

/**
 * Starts a Quorate replica and a real Redis 8 server with the same TLS certificate and the same credentials, so that a client can
 * be run against both.
 */
async function startBoth() {
  const { admin, dir, redis, token } = await startSecure(["a"]);
  await admin("USER.SET", "web", "PASSWORD", "another-secret", ...RULES);
  const [tlsPort = 0] = await freePorts(1);
  const files = { "tls-cert-file": join(dir, "a/tls.crt"), "tls-key-file": join(dir, "a/tls.key") };
  const settings = { ...files, "tls-port": String(tlsPort), "tls-auth-clients": "no", requirepass: token };
  const reference = await RespClient.connect((await RedisServer.start(settings, REDIS_8)).port);
  await reference.run("AUTH", token);
  await reference.run("ACL", "SETUSER", "web", "on", ">another-secret", "~*", "&*", ...RULES);
  const flush = () => Promise.all([admin("FLUSHALL"), reference.run("FLUSHALL")]);
  return { ca: join(dir, "ca.crt"), flush, ports: [redis, tlsPort], token };
}

/** Changes the keys that rueidis has cached: first from the killed replica, and then from its new replica. */
const changeCached: AfterKill = async (other, echo) => {
  for (const value of ["foreign 1", "foreign 2"]) {
    const pairs = Array.from({ length: 100 }, (_, at) => [`cached:${at}`, value]);
    expect(await other.run("MSET", ...pairs.flat())).toBe("OK");
    await echo(value);
  }
};

for (const { clients, command, install, isLarge, name } of LANGUAGES) {
  const isMissing = (isLarge && !WITH_LARGE_PROGRAMS) || spawnSync(install("")[0]!, ["--help"]).error !== undefined;
  describe.skipIf(isMissing || !hasRedis8)(name, () => {
    const output = async ([program, ...args]: readonly string[]): Promise<string> =>
      (await begin(program!, args, "", { cwd: CLIENTS }).ended).stdout;
    let directory: string;
    beforeAll(async () => {
      directory = temporaryDirectory("client");
      await output(install(directory));
    }, INSTALL_MS);

    it.each(clients)("%s gets the replies and messages of Redis 8, as a user and with a token", async (client) => {
      const { ca, flush, ports, token } = await startBoth();
      const words = await command(directory, client, ca);
      for (const credentials of ["web:another-secret", `:${token}`]) {
        const urls = ports.map((port) => `rediss://${credentials}@127.0.0.1:${port}`);
        const [ours, theirs] = await Promise.all(urls.map((url) => output([...words, url])));
        expect(theirs).toContain("hello");
        expect(ours).toBe(theirs);
        await flush();
      }
    });

    if (clients.includes("rueidis"))
      describe("the cache of rueidis", () =>
        testFailover(() => [join(directory, "defaults")], ["sentinel"], changeCached));
  });
}
