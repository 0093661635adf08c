import { describe, expect, it } from "vitest";
import {
  costOf,
  decoyOf,
  hashPassword,
  isPasswordHash,
  type PasswordCost,
  passwordMatches,
} from "../../src/access/secrets.ts";

const CHEAP: PasswordCost = { ln: 4, r: 8, p: 1 };

describe("password hashes", () => {
  it("match only their password", async () => {
    const hash = await hashPassword("sesame — öffne dich", CHEAP);
    expect(isPasswordHash(hash)).toBe(true);
    expect(await passwordMatches("sesame — öffne dich", hash)).toBe(true);
    expect(await passwordMatches("sesame — öffne dicH", hash)).toBe(false);
    expect(await passwordMatches("", hash)).toBe(false);
  });

  it("use 32 MiB and a random salt by default", async () => {
    expect(await hashPassword("sesame")).toMatch(/^scrypt\$15\$8\$3\$[\w-]{22}\$[\w-]{43}$/);
    expect(await hashPassword("sesame", CHEAP)).not.toBe(await hashPassword("sesame", CHEAP));
  });

  it("are checked with the cost that they contain", async () => {
    // The fourth test vector of RFC 7914.
    const salt = Buffer.from("SodiumChloride").toString("base64url");
    const hash = Buffer.from(
      "7023bdcb3afd7348461c06cd81fd38ebfda8fbba904f8e3ea9b543f6545da1f2d5432955613f0fcf62d49705242a9af9e61e85dc0d651e40dfcf017b45575887",
      "hex",
    ).toString("base64url");
    expect(await passwordMatches("pleaseletmein", `scrypt$14$8$1$${salt}$${hash}`)).toBe(true);
    expect(await passwordMatches("pleaseletmeout", `scrypt$14$8$1$${salt}$${hash}`)).toBe(false);
  });

  it("have decoys of the same cost", async () => {
    for (const hash of [await hashPassword("sesame", CHEAP), decoyOf("14$8$1")])
      expect(costOf(decoyOf(costOf(hash)!))).toBe(costOf(hash));
    expect(costOf("no hash")).toBeUndefined();
  });

  it("are invalid when they need more memory or time than a replica allows", async () => {
    const tail = decoyOf("15$8$3").split("$").slice(4).join("$");
    for (const head of ["scrypt$17$8$1", "scrypt$15$99$1", "scrypt$15$8$9", "scrypt$0$8$1", "bcrypt$15$8$1", ""]) {
      expect(isPasswordHash(`${head}$${tail}`), head).toBe(false);
      expect(await passwordMatches("x", `${head}$${tail}`), head).toBe(false);
    }
  });
});
