import { sha1 } from "@quorate/machine";
import { describe, expect, it } from "vitest";
import { EtcdDriver, HASH } from "./driver.ts";

const DENIED = "(error) NOPERM etcdserver: permission denied";

/**
 * Returns a test driver for a state machine with the users `root` and `app`, on which the given command lines have already run.
 * `app` has the ACL rules that a user gets when it is created through the etcd API.
 */
function withUsers(...lines: readonly string[]): EtcdDriver {
  const driver = new EtcdDriver();
  driver.must("", `USER.SET root HASH ${HASH} +@all`, `USER.SET app HASH ${HASH} -@all +@etcd resetkeys`, ...lines);
  return driver;
}

const withRole = (...permissions: readonly string[]): EtcdDriver =>
  withUsers(
    "ETCD.ROLE ADD web",
    ...permissions.map((each) => `ETCD.ROLE PERMIT web ${each}`),
    "ETCD.ROLE GRANT web app",
  );

/** Runs the command lines as the user, and returns the lines that were not denied with `NOPERM`. */
const permitted = (driver: EtcdDriver, lines: readonly string[], user = "app"): string[] =>
  lines.filter((line) => !/^\(error\) NOPERM/.test(driver.as(user, line)));

describe("roles", () => {
  it("a user without a role or a pattern reaches no key", () => {
    const lines = [
      "PUT a 1",
      "RANGE a",
      "DELETE a",
      "EVENTS a",
      "HISTORY a",
      "COMPACT 1",
      "RETAIN 1",
      "BUMP 5",
      "IMPORT BEGIN 5",
    ];
    const all = [...lines, "TXN IF 4 a VALUE = 1", "TXN ELSE 5 TXN THEN 2 RANGE a", "ROLES", "ROLE ADD own"];
    expect(
      permitted(
        withUsers(),
        all.map((line) => `ETCD.${line}`),
      ),
    ).toEqual([]);
  });

  it("adjacent permissions cover a range together, and each access needs its type", () => {
    const driver = withRole("READ a END c", "READWRITE c END e", "WRITE w");
    const allowed = ["ETCD.RANGE a END e", "ETCD.PUT d 1 PREVIOUS", "ETCD.PUT w 1", "ETCD.DELETE c END e"];
    const denied = [
      "ETCD.RANGE a END ee",
      'ETCD.RANGE a END "\\x00"',
      "ETCD.PUT b 1",
      "ETCD.RANGE w",
      "ETCD.PUT w 2 PREVIOUS",
    ];
    expect(permitted(driver, [...allowed, ...denied, "ETCD.DELETE w PREVIOUS", "ETCD.DELETE b END d"])).toEqual(
      allowed,
    );
  });

  it("a lease with a foreign key can neither be revoked, renewed, joined nor listed", () => {
    const driver = withRole("READWRITE a");
    driver.must("root", "ETCD.GRANT 10 ID 7", "ETCD.PUT secret 1 LEASE 7");
    const lines = ["ETCD.REVOKE 7", "ETCD.RENEW 7", "ETCD.PUT a 1 LEASE 7", "ETCD.LEASE 7 KEYS", "ETCD.LEASE 7"];
    expect(permitted(driver, lines)).toEqual(["ETCD.LEASE 7"]);
  });

  it.each([
    ["a new user with its name", ["USER.DROP app", `USER.SET app HASH ${HASH} -@all +@etcd resetkeys`]],
    ["a new role with its name", ["ETCD.ROLE DROP web", "ETCD.ROLE ADD web", "ETCD.ROLE PERMIT web READ a"]],
    ["a revocation", ["ETCD.ROLE REVOKE web app"]],
  ])("a grant does not outlast %s", (_, lines) => {
    const driver = withRole("READ a");
    driver.must("root", ...lines);
    expect(driver.as("app", "ETCD.RANGE a")).toBe(DENIED);
    driver.passDeadlines(1000);
    expect(driver.recordsOf("etcd.grants")).toEqual([]);
  });
});

describe("the rules of users", () => {
  it("a pattern covers the ranges whose keys all match it", () => {
    const driver = withUsers("USER.SET app ~/app/* %R~/config/? ~exact");
    const allowed = [
      "ETCD.RANGE /app/ END /app0",
      "ETCD.DELETE /app/a END /app/b",
      "ETCD.RANGE /config/a",
      "ETCD.PUT exact 1",
    ];
    const denied = ["ETCD.RANGE /app/ END /app1", "ETCD.RANGE /config/a END /config/b", "ETCD.RANGE exact END exacu"];
    expect(permitted(driver, [...allowed, ...denied, "ETCD.PUT /config/a 1"])).toEqual(allowed);
  });

  it("the patterns of a selector for other commands give no etcd key", () => {
    expect(withUsers('USER.RULES app "(+get ~*)"').as("app", "ETCD.RANGE a")).toBe(DENIED);
  });

  it("a script and a timer have the keys of their user", () => {
    const driver = withRole("READWRITE a");
    driver.must("root", "USER.SET app +eval +timer.set ~job");
    expect(driver.as("app", `EVAL "return redis.call('etcd.put', 'b', '1')" 0`)).toContain("permission denied");
    driver.must("app", "TIMER.SET job 1 ETCD.PUT b 1");
    driver.passDeadlines(10);
    expect(driver.names).toEqual([]);
  });
});

describe("tokens", () => {
  const TOKEN = "ab".repeat(32);
  const MARK = sha1(`false ${HASH}`);
  const signedIn = (): EtcdDriver => {
    const driver = withUsers();
    driver.must("app", `ETCD.SIGNIN ${TOKEN} ${MARK}`);
    expect(driver.cli(`ETCD.TOKEN ${TOKEN}`)).toContain('"app"');
    return driver;
  };

  it.each([
    ["its password changes", (driver: EtcdDriver) => driver.must("root", `USER.SET app NOPASSWORDS HASH ${HASH}x`)],
    [
      "a namesake replaces its user",
      (driver: EtcdDriver) =>
        driver.commit(["DROP app", `SET app HASH ${HASH}`].map((line) => `USER.${line}`.split(" "))),
    ],
    ["five minutes have passed", (driver: EtcdDriver) => driver.passDeadlines(300_000)],
  ])("a token ends when %s", (_, happen) => {
    const driver = signedIn();
    happen(driver);
    expect(driver.cli(`ETCD.TOKEN ${TOKEN}`)).toBe("(nil)");
    driver.passDeadlines(300_000);
    expect([driver.recordsOf("etcd.tokens"), driver.nextDeadline]).toEqual([[], undefined]);
  });

  it("a check of a password that has changed since gives no token, and no user takes the token of another", () => {
    const driver = signedIn();
    expect(driver.as("root", `ETCD.SIGNIN ${TOKEN} ${MARK}`)).toContain("(error) INVALID give");
    driver.must("root", `USER.SET app NOPASSWORDS HASH ${HASH}x`);
    expect(driver.as("app", `ETCD.SIGNIN ${"cd".repeat(32)} ${MARK}`)).toContain("revision of auth store is old");
  });

  it("a user without a secret gets no token, which would outlast its certificate", () => {
    const driver = withUsers("USER.SET app NOPASSWORDS");
    expect(driver.as("app", `ETCD.SIGNIN ${TOKEN} ${sha1("false")}`)).toContain("(error)");
  });
});

describe("the kernel", () => {
  it("each tenant has its own keys, revisions and leases, within its quota, and they end with it", () => {
    const driver = withUsers("TENANT.SET shop BYTES 10000", "USER.SET ann +@all TENANT shop", "ETCD.PUT a cluster");
    expect(driver.as("ann", "ETCD.RANGE a")).toMatch(/^1\) \(integer\) 1\n2\) \(integer\) 0/);
    driver.must("ann", "ETCD.GRANT 5 ID 7", "ETCD.PUT a shop LEASE 7", "ETCD.PUT b shop");
    expect(driver.as("ann", `ETCD.PUT c ${"x".repeat(10_000)}`)).toMatch(/^\(error\) OOM the tenant/);
    driver.passDeadlines(5000);
    expect(driver.as("ann", "ETCD.RANGE a END z COUNTONLY")).toMatch(/^1\) \(integer\) 4\n2\) \(integer\) 1/);
    driver.must("root", "USER.DROP ann", "TENANT.DROP shop");
    driver.passDeadlines(5000);
    expect([driver.keys(), driver.recordsOf("etcd.history").length]).toMatchObject([[{ value: "cluster" }], 2]);
  });

  it("the audit log has the changes of roles with their arguments, and those of chosen keys", () => {
    const driver = withRole("READWRITE /a END /z");
    driver.must("root", "AUDIT.RULE ADD /secrets/*");
    driver.must("app", "ETCD.GRANT 5 ID 7", "ETCD.PUT /secrets/a hidden LEASE 7", "ETCD.PUT /other 1");
    driver.passDeadlines(5000);
    const text = driver
      .entries()
      .flatMap(([key, record]) => (key.includes("audit") ? record : []))
      .join("\n");
    expect(text).toMatch(/"command":"ETCD.ROLE","args":\["GRANT","web","app"\]/);
    expect(text).toMatch(/"user":"app".*"command":"etcd.put","args":\["\/secrets\/a"\]/);
    expect(text).toMatch(/"user":"".*"command":"etcd.delete","args":\["\/secrets\/a"\]/);
    expect(text).not.toMatch(/hidden"|\/other/);
  });
});

it.each([
  ["a put from another database", ["\0\x01", "ETCD.PUT", "/price/tea", "0"]],
  ["an import", ["ETCD.IMPORT", "KEYS", "1", "/price/tea", "0", "2", "2", "1", "0"]],
])("the audit log has %s", (_, words) => {
  const driver = withUsers("AUDIT.RULE ADD /price/* DB 0");
  if (words[0] === "ETCD.IMPORT") driver.must("root", "ETCD.IMPORT BEGIN 5");
  expect(driver.run(...words).kind).not.toBe("error");
  expect(driver.as("root", "AUDIT.READ keys 0")).toMatch(/etcd.put.*price/);
});

it("a tenant far above its quota of bytes can delete keys", () => {
  const driver = withUsers("TENANT.SET shop", `USER.SET ann HASH ${HASH} +@all TENANT shop`);
  driver.must("ann", ...["a", "b"].map((key) => `ETCD.PUT ${key} ${"v".repeat(10_000)}`));
  driver.must("root", "TENANT.SET shop BYTES 1000");
  driver.must("ann", "ETCD.DELETE a");
});
