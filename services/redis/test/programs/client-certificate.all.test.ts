import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import { call } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { Redis } from "ioredis";
import { expect, it } from "vitest";
import { openTestServer } from "../server/open-server.ts";

it("ioredis signs in with a client certificate until its user is disabled", async () => {
  const authority = makeAuthority("test", 1);
  const tls = { ...issueCertificate(authority, { kind: "server", hosts: ["127.0.0.1"] }, 1), ca: authority.cert };
  const { port, replica } = await openTestServer({ tls, makeAccess: createTestAccess });
  await call(replica, "USER.SET", "root", "TOKEN", "r".repeat(32), "+@all");
  await call(replica, "USER.SET", "ann", "+@read", "+@write");
  const ann = issueCertificate(authority, { kind: "client", user: "ann" }, 1);
  const redis = new Redis({ host: "127.0.0.1", port, tls: { ...ann, ca: authority.cert } });
  atEnd(() => redis.disconnect());
  expect([await redis.set("a", "1"), await redis.acl("WHOAMI")]).toEqual(["OK", "ann"]);
  await call(replica, "USER.SET", "ann", "OFF");
  await expect(redis.get("a")).rejects.toThrow(/^NOAUTH/);
});
