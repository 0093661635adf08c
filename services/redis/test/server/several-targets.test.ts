// Administrative commands that name several users or settings.
import { createTestAccess } from "@quorate/test-kit/access";
import { describe, expect, it } from "vitest";
import { ask } from "../proxy/open-proxy.ts";
import { openTestServer } from "./open-server.ts";

const connect = async () => (await openTestServer({ makeAccess: createTestAccess })).connect();

describe("a command with several users or settings", () => {
  it.each([
    ["+user.drop|a +user.drop|b", "ACL DELUSER a b", "ACL DELUSER a root"],
    [
      "+setting.set|import-mode +setting.set|step-limit",
      "SETTING.SET import-mode no step-limit 0",
      "SETTING.SET import-mode no memory-limit 1 allkeys-lru",
    ],
  ])("needs a rule for each of them: %s", async (rules, permitted, forbidden) => {
    const client = await connect();
    expect(await ask(client, `ACL SETUSER root; ACL SETUSER ann on nopass ${rules}; AUTH ann any`)).toBe("OK; OK; OK");
    expect(await ask(client, `${permitted}; ${forbidden}`)).toMatch(/^(OK|:0); -NOPERM/);
  });

  it.each([
    ["ACL DELUSER", `${"x".repeat(60)} `, "victim", 57, 58],
    ["SETTING.SET", "import-mode no ", "step-limit 1234567", 1, 200],
  ])("cannot hide the last one from the audit log: %s", async (command, padding, last, few, many) => {
    const client = await connect();
    await ask(client, `${command} ${padding.repeat(few)}${last}`);
    expect(await ask(client, "AUDIT.READ admin 0")).toContain(last.split(" ").at(-1));
    const refusal = await ask(client, `${command} ${padding.repeat(many)}${last}`);
    expect(await ask(client, "AUDIT.READ admin 0")).not.toContain(" more)");
    expect(refusal).toMatch(/^-ERR/);
  });

  it("takes effect in a transaction before the commands after EXEC", async () => {
    const client = await connect();
    await ask(client, "MULTI; CONFIG SET hz 20 maxmemory 1gb; EXEC; CONFIG SET hz 30");
    expect(await ask(client, "CONFIG GET hz")).toBe('["hz" "30"]');
  });
});
