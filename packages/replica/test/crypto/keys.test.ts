import { createPublicKey, X509Certificate } from "node:crypto";
import { chmod, mkdtemp, readFile, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { toHex } from "@quorate/core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { certificateKey, makeCertificate } from "../../src/crypto/certificate.ts";
import { makeKeyPair, publicKeyOf, readPrivateKey, writePrivateKey } from "../../src/crypto/keys.ts";

let directory = "";
let names = 0;
const fresh = (): string => join(directory, `key-${names++}.pem`);
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-keys-"));
});
afterAll(() => rm(directory, { recursive: true }));

describe("key files", () => {
  it("are readable only by their owner", async () => {
    const path = fresh();
    const { privateKey, publicKey } = makeKeyPair();
    await writePrivateKey(path, privateKey);
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    expect(toHex(publicKeyOf(await readPrivateKey(path)))).toBe(toHex(publicKey));
    expect(publicKey).toHaveLength(32);
  });

  it("are never overwritten", async () => {
    const path = fresh();
    await writePrivateKey(path, makeKeyPair().privateKey);
    const before = await readFile(path);
    await expect(writePrivateKey(path, makeKeyPair().privateKey)).rejects.toMatchObject({ code: "key-exists" });
    expect(await readFile(path)).toEqual(before);
  });

  it.each([0o640, 0o604, 0o660, 0o644])("are refused if other users can read or write them: mode %o", async (mode) => {
    const path = fresh();
    await writePrivateKey(path, makeKeyPair().privateKey);
    await chmod(path, mode);
    await expect(readPrivateKey(path)).rejects.toMatchObject({
      code: "key-permissions",
      message: expect.stringContaining(`mode ${mode.toString(8)}`),
    });
  });

  it("are refused if they are missing or invalid, with an error that does not contain their content", async () => {
    await expect(readPrivateKey(fresh())).rejects.toMatchObject({ code: "key-missing" });
    const secret = "correct horse battery staple";
    const contents = [
      secret,
      `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END PRIVATE KEY-----\n`,
      "x".repeat(20_000),
    ];
    for (const content of contents) {
      const path = fresh();
      await writeFile(path, content, { mode: 0o600 });
      const error = await readPrivateKey(path).then(
        () => undefined,
        (thrown: Error) => thrown,
      );
      expect(error).toMatchObject({ code: "key-unreadable" });
      expect(String(error?.message) + String(error?.cause)).not.toContain(secret);
    }
  });
});

describe("certificates", () => {
  it("contain the public key, and are valid from 2000 to 9999", () => {
    const { privateKey, publicKey } = makeKeyPair();
    const certificate = new X509Certificate(makeCertificate(privateKey));
    expect(toHex(certificateKey(certificate)!)).toBe(toHex(publicKey));
    expect(certificate.verify(createPublicKey(privateKey))).toBe(true);
    expect(new Date(certificate.validFrom).getUTCFullYear()).toBe(2000);
    expect(new Date(certificate.validTo).getUTCFullYear()).toBe(9999);
  });
});
