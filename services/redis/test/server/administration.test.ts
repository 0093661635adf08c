// ACL, CLIENT PAUSE, LATENCY and SLOWLOG.

import { createTestAccess } from "@quorate/test-kit/access";
import { describe, expect, it } from "vitest";
import { openTestServer } from "./open-server.ts";

describe("ACL", () => {
  it("creates, shows and removes users", async () => {
    const { connect } = await openTestServer({ makeAccess: createTestAccess });
    const open = await connect();
    expect(await open.run("ACL", "LIST")).toBe('["user default on nopass ~* &* +@all"]');
    expect(await open.run("ACL", "SETUSER", "root", "on", ">r00t-secret", "allkeys", "+@all", "+@admin")).toBe("OK");
    const root = await connect();
    await root.run("AUTH", "root", "r00t-secret");
    expect(
      await root.run("ACL", "SETUSER", "ann", "on", ">ann-secret", "~*", "+@read", "-@dangerous", "+acl|whoami"),
    ).toBe("OK");
    const ann = await connect();
    ann.send(["AUTH", "ann", "ann-secret"], ["GET", "a"], ["SET", "a", "1"], ["ACL", "USERS"], ["ACL", "WHOAMI"]);
    const [signedIn, got, set, users, name] = await ann.replies(5);
    expect([signedIn, got, name]).toEqual(["OK", "nil", '"ann"']);
    expect([set, users]).toEqual([expect.stringMatching(/^-NOPERM/), expect.stringMatching(/^-NOPERM/)]);
    expect(await root.run("ACL", "USERS")).toBe('["ann" "default" "root"]');
    expect(await root.run("ACL", "GETUSER", "ann")).toMatch(
      /^\["flags" \["on"\] "passwords" \[".+"\] "commands" "-@all \+@read -@dangerous \+acl\|whoami" "keys" "~\*"/,
    );
    expect(await root.run("USER.DROP", "ann", "AND", "default", "AND", "root")).toMatch(/^-ERR no user could/);
    expect(await ann.run("GET", "a")).toBe("nil");
    expect(await root.run("ACL", "DELUSER", "ann", "cascade", "ann")).toBe(":1");
    expect(await root.run("ACL", "GETUSER", "ann")).toBe("nil");
    expect(await ann.run("GET", "a")).toMatch(/^-NOAUTH/);
  });
});

describe("CLIENT PAUSE", () => {
  it("lets the clients wait before their next write, and answers all commands in order afterwards", async () => {
    const { connect } = await openTestServer();
    const admin = await connect();
    const client = await connect();
    expect(await admin.run("CLIENT", "PAUSE", "60000", "WRITE")).toBe("OK");
    client.send(["GET", "a"], ["SET", "a", "1"], ["GET", "a"]);
    expect(await client.reply()).toBe("nil");
    expect(await admin.run("GET", "a")).toBe("nil");
    expect(await admin.run("CLIENT", "UNPAUSE")).toBe("OK");
    expect(await client.replies(2)).toEqual(["OK", '"1"']);
  });

  it("ends by itself", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    const start = performance.now();
    client.send(["CLIENT", "PAUSE", "100"], ["PING"]);
    expect(await client.replies(2)).toEqual(["OK", "PONG"]);
    expect(performance.now() - start).toBeGreaterThanOrEqual(100);
  });
});

describe("the durations of commands", () => {
  it("are in LATENCY and INFO LATENCYSTATS", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    await client.run("CONFIG", "SET", "latency-monitor-threshold", "1");
    await client.run("SET", "a", "1");
    await client.run("CLIENT", "PAUSE", "1");
    expect(await client.run("LATENCY", "HISTOGRAM", "set")).toMatch(
      /^\["set" \["calls" :1 "histogram_usec" \[:\d+ :1\]\]\]$/,
    );
    expect(await client.run("INFO", "LATENCYSTATS")).toMatch(
      /latency_percentiles_usec_set:p50=[\d.]+,p99=[\d.]+,p99.9=/,
    );
    expect(await client.run("LATENCY", "HISTORY", "command")).toMatch(/^\[/);
    expect(await client.run("LATENCY", "RESET")).toMatch(/^:[01]$/);
  });

  it("are in SLOWLOG without passwords", async () => {
    const { connect } = await openTestServer({ makeAccess: createTestAccess });
    const client = await connect();
    await client.run("CONFIG", "SET", "slowlog-log-slower-than", "0");
    await client.run("AUTH", "ann", "first-secret");
    await client.run("USER.SET", "root", "PASSWORD", "second-secret", "+@all", "+@admin");
    await client.run("AUTH", "root", "second-secret");
    await client.run("ACL", "SETUSER", "ann", ">third-secret");
    const log = await client.run("SLOWLOG", "GET", "-1");
    expect(log).toContain("(redacted)");
    expect(log).not.toContain("secret");
  });
});

describe("a transaction above maxmemory", () => {
  it("refuses commands that add data, and then fails", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    await client.run("SET", "a", "1");
    await client.run("MULTI");
    expect(await client.run("SET", "b", "1")).toBe("QUEUED");
    const other = await connect();
    await other.run("CONFIG", "SET", "maxmemory", "1");
    expect(await client.run("EXEC")).toMatch(/^-EXECABORT.*OOM/);
    await client.run("MULTI");
    expect(await client.run("SET", "b", "1")).toMatch(/^-OOM/);
    await other.run("CONFIG", "SET", "maxmemory", "0");
    expect(await client.run("EXEC")).toMatch(/^-EXECABORT/);
    expect(await client.run("SET", "b", "1")).toBe("OK");
  });
});
