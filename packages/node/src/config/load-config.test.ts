import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { isLoopback, parseAddress, printAddress } from "@quorate/server";
import { temporaryDirectory } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { SERVERS } from "../services/services.ts";
import { type LoadedConfig, loadConfig } from "./load-config.ts";
import { ConfigProblems } from "./problem.ts";
import { configJsonSchema, flagOf, SETTINGS, variableOf } from "./settings.ts";

const directory = temporaryDirectory("config");
const MINIMAL = `member: a
peers:
  listen: 127.0.0.1:9001
  addresses: { b: "127.0.0.1:9002" }
`;

interface Sources {
  readonly file?: string | undefined;
  readonly env?: Record<string, string>;
  readonly flags?: Record<string, string>;
}

let files = 0;
async function load({ file = MINIMAL, env = {}, flags = {} }: Sources): Promise<LoadedConfig> {
  const name = `${++files}.yaml`;
  writeFileSync(join(directory, name), file);
  return loadConfig({ file: name, env, flags: new Map(Object.entries(flags)), directory });
}

async function problems(sources: Sources): Promise<readonly string[]> {
  try {
    await load(sources);
  } catch (error) {
    if (!(error instanceof ConfigProblems)) throw error;
    return error.message
      .split("\n")
      .slice(1)
      .map((line) => line.trim().replace(/\d+\.yaml/, "FILE"));
  }
  return [];
}

describe("loadConfig", () => {
  it("merges file, variables and flags by setting, and keeps the source of each value", async () => {
    const file = `${MINIMAL}durability: os\nlog:\n  level: warn\n`;
    const { config, settings } = await load({
      file,
      env: { QUORATE_LOG_LEVEL: "error", QUORATE_HTTP_LISTEN: "127.0.0.1:8005" },
      flags: { "http.listen": "[::1]:0" },
    });
    expect(config.durability).toBe("os");
    expect(config.log.level).toBe("error");
    expect(config.servers.get("http")?.listen).toEqual({ host: "::1", port: 0 });
    const origin = (key: string) => settings.find((one) => one.key === key)?.origin;
    expect(origin("durability")).toBe(`${files}.yaml:5`);
    expect(origin("log.level")).toBe("QUORATE_LOG_LEVEL");
    expect(origin("http.listen")).toBe("--http-listen");
    expect(origin("redis.listen")).toBe("default");
  });

  it("prefers a flag to a variable and a variable to the file, for every setting", async () => {
    const texts: Readonly<Record<string, readonly [string, string, string]>> = {
      "peers.addresses": ["x=h:1", "y=h:2", "z=h:3"],
      "join.members": ["a=h:1", "a=h:2", "a=h:3"],
      "join.cluster": ["1".repeat(32), "2".repeat(32), "3".repeat(32)],
      "http.others": ["x=h:1", "y=h:2", "z=h:3"],
      "etcd.others": ["x=h:1", "y=h:2", "z=h:3"],
      "etcd.hosts": ["one", "two", "three"],
      "etcd.request": ["2000", "3000", "4000"],
      "http.hosts": ["one", "two", "three"],
      "http.origins": ["https://one", "chrome-extension://two", "moz-extension://3-a"],
      "backup.s3.url": ["s3://one", "s3://two/a", "s3://three/a/"],
      "backup.s3.endpoint": ["https://one", "https://two", "http://three:1"],
      durability: ["fsync", "os", "memory"],
      "clients.memory": ["128", "256", "512"],
      "cache.memory": ["8", "16", "32"],
      "snapshot.rate": ["4", "8", "16"],
      access: ["open", "users", "open"],
      "watchdog.limit": ["10", "20", "30"],
      "log.level": ["debug", "info", "warn"],
    };
    const usual = [
      ["one", "two", "three"],
      ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"],
      ["1", "2", "3"],
      ["true", "false", "true"],
    ] as const;
    for (const { key, path, schema, fromText = (text: string) => text } of SETTINGS) {
      const samples = texts[key] ?? usual.find(([text]) => schema.safeParse(fromText(text)).success);
      if (samples === undefined) throw new Error(`add three values of ${key} to this test`);
      const [inFile, inEnv, inFlag] = samples;
      const file = nested(key, fromText(inFile));
      const others = { QUORATE_MEMBER: "a", QUORATE_PEERS_LISTEN: "127.0.0.1:9", QUORATE_INSECURE: "true" };
      for (const { name: half } of SERVERS) {
        if (!key.startsWith(`${half}.tls`)) continue;
        Object.assign(others, {
          [variableOf(`${half}.tls.key`)]: "k",
          [variableOf(`${half}.tls.certificate`)]: "c",
          [variableOf(`${half}.listen`)]: "127.0.0.1:1",
        });
      }
      const env: Record<string, string> = { ...others };
      if (key.startsWith("join."))
        Object.assign(env, { QUORATE_JOIN_SECRET: "s", QUORATE_JOIN_MEMBERS: "a=h:1", QUORATE_JOIN_ADMIN: "t" });
      delete env[variableOf(key)];
      const value = async (sources: Sources) =>
        (await load(sources)).settings.find((setting) => setting.key === key)?.value;
      const text = JSON.stringify(file);
      expect(await value({ file: text, env }), key).toEqual(fromText(inFile));
      env[variableOf(key)] = inEnv;
      expect(await value({ file: text, env }), key).toEqual(fromText(inEnv));
      expect(await value({ file: text, env, flags: { [key]: inFlag } }), key).toEqual(fromText(inFlag));
      if (path) expect(inFlag).toBe("three");
    }
  });

  it("names what the join settings lack", async () => {
    expect(await problems({ flags: { "join.members": "b=h:1,../c=h:2", "join.monitor": "m" } })).toEqual([
      expect.stringMatching(/^join.secret: missing/),
      expect.stringMatching(/^join.address: missing; a is not an initial member/),
      expect.stringContaining('"../c" is not a name'),
      expect.stringContaining("set join.admin too"),
    ]);
  });

  it("resolves paths in the file from the file, and other paths from the working directory", async () => {
    writeFileSync(join(directory, "here.yaml"), `${MINIMAL}data: from-file\n`);
    const flags = new Map([["key", "from-flag"]]);
    const { config } = await loadConfig({
      file: join(directory, "here.yaml"),
      env: {},
      flags,
      directory: "/elsewhere",
    });
    expect(config.data).toBe(join(directory, "from-file"));
    expect(config.genesis).toBe(join(directory, "genesis.json"));
    expect(config.key).toBe("/elsewhere/from-flag");
  });

  it("needs no file", async () => {
    const env = {
      QUORATE_MEMBER: "a",
      QUORATE_PEERS_LISTEN: "0.0.0.0:9001",
      QUORATE_PEERS_ADDRESSES: "b=b.example:9001",
    };
    const { config } = await loadConfig({ env, flags: new Map(), directory: "/x" });
    expect(config.peers.addresses).toEqual(new Map([["b", { host: "b.example", port: 9001 }]]));
    expect(config.servers.get("redis")).toBeUndefined();
  });

  it("reads JSON, and the file that QUORATE_CONFIG names", async () => {
    writeFileSync(join(directory, "c.json"), JSON.stringify({ member: "z", peers: { listen: "127.0.0.1:1" } }));
    const { config } = await loadConfig({ env: { QUORATE_CONFIG: "c.json" }, flags: new Map(), directory });
    expect(config.member).toBe("z");
  });
});

describe("loadConfig reports", () => {
  it("every problem with its source and a remedy", async () => {
    const file = `member: a
durabilty: fsync
durability: fsnc
peers:
  listen: 9001
  addresses:
    b: 10.0.0.1:9001
    c: nowhere
redis:
  lisen: 127.0.0.1:7001
  listen: 127.0.0.1:7001
level: info
`;
    expect(await problems({ file, env: { QUORATE_DURABILTY: "os" }, flags: { access: "user" } })).toEqual([
      "the environment: unknown variable QUORATE_DURABILTY; did you mean QUORATE_DURABILITY?",
      'durability (FILE:3): "fsnc" is not fsync, os or memory; did you mean fsync?',
      "peers.listen (FILE:5): give host:port, as in 127.0.0.1:7001 or [::1]:7001",
      'peers.addresses.c (FILE:8): "nowhere" is not host:port, as in 127.0.0.1:7001 or [::1]:7001',
      "redis.lisen (FILE:10): unknown key; did you mean listen?",
      'access (--access): "user" is not open or users; did you mean users?',
      "durabilty (FILE:2): unknown key; did you mean durability?",
      "level (FILE:12): unknown key; did you mean log.level?",
    ]);
  });

  it("every missing setting", async () => {
    expect(await problems({ file: "{}" })).toEqual([
      expect.stringMatching(/^member: missing .*QUORATE_MEMBER.*--member$/),
      expect.stringMatching(/^peers.listen: missing .*QUORATE_PEERS_LISTEN.*--peers-listen$/),
    ]);
  });

  it.each([
    ["a: [", /^FILE:1: invalid YAML/],
    ["a: 1\na: 2", /^FILE:2: invalid YAML/],
    ["- a", /^FILE: the file has no settings/],
  ])("the line of the error in the file %j", async (file, what) => {
    expect((await problems({ file }))[0]).toMatch(what);
  });

  it("a missing file", async () => {
    const missing = loadConfig({ file: "no.yaml", env: {}, flags: new Map(), directory });
    await expect(missing).rejects.toThrow(/no\.yaml.*no such file.*quorate init/s);
  });

  it("a key inside the data directory, and listeners with the same port", async () => {
    const file = `${MINIMAL}data: d\nkey: d/key.pem\nredis: { listen: "127.0.0.1:9001" }\nhttp: { listen: "0.0.0.0:9001" }\ninsecure: true\n`;
    expect(await problems({ file })).toEqual([
      "redis.listen (FILE:7): 127.0.0.1:9001 is the port of peers.listen; choose another port",
      "http.listen (FILE:8): 0.0.0.0:9001 is the port of peers.listen; choose another port",
      expect.stringMatching(/^key \(FILE:6\): .* is inside the data directory/),
    ]);
  });

  it("no variables that Kubernetes sets for a service called quorate", async () => {
    const env = {
      QUORATE_SERVICE_HOST: "10.0.0.1",
      QUORATE_SERVICE_PORT_REDIS: "7001",
      QUORATE_PORT: "tcp://10.0.0.1:7001",
      QUORATE_HTTP_PORT_8001_TCP_ADDR: "10.0.0.1",
    };
    expect(await problems({ env })).toEqual([]);
    for (const { key } of SETTINGS) expect(variableOf(key)).not.toMatch(/_(SERVICE_HOST|PORT)$/);
  });
});

describe("a server on another address than loopback", () => {
  const open = (more: string) => `${MINIMAL}${more}`;

  it.each(["0.0.0.0:7001", "10.1.2.3:7001", "[::]:7001", "db.example:7001", "128.0.0.1:7001"])(
    "is refused at %s without TLS and users",
    async (listen) => {
      expect(await problems({ file: open(`redis: { listen: "${listen}" }`) })).toEqual([
        expect.stringMatching(/^redis\.listen \(FILE:5\): .* without TLS and users: set redis\.tls\.certificate/),
      ]);
    },
  );

  it("needs both TLS and users", async () => {
    const tls = "tls: { certificate: c, key: k }";
    expect(await problems({ file: open(`http: { listen: "0.0.0.0:1", ${tls} }`) })).toHaveLength(1);
    expect(await problems({ file: open(`http: { listen: "0.0.0.0:1" }\naccess: users`) })).toHaveLength(1);
    expect(await problems({ file: open(`http: { listen: "0.0.0.0:1", ${tls} }\naccess: users`) })).toEqual([]);
    expect(await problems({ file: open(`http: { listen: "127.0.0.1:1", tls: { key: k } }`) })).toEqual([
      "http.tls.key (FILE:5): http.tls.certificate is missing: set both, or neither",
    ]);
  });

  it("is allowed with insecure", async () => {
    expect(await problems({ file: open(`redis: { listen: "0.0.0.0:7001" }`), flags: { insecure: "true" } })).toEqual(
      [],
    );
    for (const listen of ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "localhost:1"])
      expect(await problems({ file: open(`redis: { listen: "${listen}" }`) })).toEqual([]);
  });
});

describe("an address", () => {
  it("survives printing and parsing", async () => {
    const host = fc.oneof(
      fc.domain(),
      fc.ipV4(),
      fc.ipV6().filter((ip) => !ip.includes("%")),
    );
    await fc.assert(
      fc.property(host, fc.integer({ min: 0, max: 65_535 }), (host, port) => {
        expect(parseAddress(printAddress({ host, port }))).toEqual({ host, port });
      }),
    );
  });

  it.each(["", "a", ":1", "a:", "a:x", "a:70000", "::1:7001", "[a]:1", "a b:1", "http://a:1", "a:1/x"])(
    "cannot be %j",
    (text) => {
      expect(parseAddress(text)).toBeUndefined();
    },
  );

  it("counts as loopback by its text, without a name lookup", () => {
    expect(["127.0.0.1", "::1", "localhost"].every(isLoopback)).toBe(true);
    expect(["0.0.0.0", "::", "localhost.example", "127.example", "10.0.0.1"].some(isLoopback)).toBe(false);
  });
});

describe("the settings", () => {
  it("have unique flags and variables", () => {
    for (const name of [flagOf, variableOf]) {
      expect(new Set(SETTINGS.map(({ key }) => name(key))).size).toBe(SETTINGS.length);
    }
  });

  it("are described in a JSON Schema that refuses unknown keys", () => {
    const schema = JSON.stringify(configJsonSchema());
    for (const { help } of SETTINGS) expect(schema).toContain(JSON.stringify(help).slice(1, -1));
    expect(configJsonSchema()).toMatchObject({ type: "object", additionalProperties: false });
  });
});

function nested(key: string, value: unknown): object {
  return key.split(".").reduceRight<unknown>((inner, name) => ({ [name]: inner }), value) as object;
}
