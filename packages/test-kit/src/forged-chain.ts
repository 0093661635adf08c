// Certificates that no authority has signed. OpenSSL checks each of their signatures all the same.
import { generateKeyPairSync, randomBytes } from "node:crypto";

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

const hex = (digits: string): Buffer => Buffer.from(digits, "hex");
const sequence = (...parts: readonly Buffer[]): Buffer => der(0x30, ...parts);
const bits = (content: Buffer): Buffer => der(3, Buffer.of(0), content);
const nameOf = (at: number): Buffer => sequence(der(0x31, sequence(hex("0603550403"), der(12, Buffer.from(`c${at}`)))));
/** Returns an odd number of 3,072 bits. That is the longest RSA key for which OpenSSL accepts a long exponent. */
const longNumber = (first: number): Buffer => Buffer.concat([Buffer.of(first), randomBytes(382), Buffer.of(1)]);
const RSA = hex("300d06092a864886f70d0101010500");
const RSA_WITH_SHA256 = hex("300d06092a864886f70d01010b0500");
const VALIDITY = sequence(der(23, Buffer.from("200101000000Z")), der(23, Buffer.from("400101000000Z")));

function certificate(at: number, key: Buffer): string {
  const signed = sequence(der(2, Buffer.of(1)), RSA_WITH_SHA256, nameOf(at + 1), VALIDITY, nameOf(at), key);
  const lines = sequence(signed, RSA_WITH_SHA256, bits(longNumber(1)))
    .toString("base64")
    .match(/.{1,64}/g)!;
  return `-----BEGIN CERTIFICATE-----\n${lines.join("\n")}\n-----END CERTIFICATE-----\n`;
}

/** Returns a key and its chain. Each of the `issuers` adds 1.2 KiB, and a signature that takes milliseconds to check. */
export function forgedChain(issuers: number): { readonly key: string; readonly cert: string } {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const slowKey = (): Buffer =>
    sequence(RSA, bits(sequence(der(2, Buffer.of(0), longNumber(255)), der(2, longNumber(127)))));
  const keys = [publicKey.export({ format: "der", type: "spki" }), ...Array.from({ length: issuers }, slowKey)];
  return {
    key: String(privateKey.export({ format: "pem", type: "pkcs8" })),
    cert: keys.map((key, at) => certificate(at, key)).join(""),
  };
}
