import * as fc from "fast-check";
import { expect, it } from "vitest";
import { CertificateFile } from "../../../src/disk/log/certificate-file.ts";
import { MemoryFiles } from "./memory-files.ts";

const HASH = new Uint8Array(32).fill(1);
const certificates = fc.array(fc.uint8Array({ minLength: 1, maxLength: 1_500, size: "max" }), {
  minLength: 1,
  maxLength: 5,
});
const open = (files: MemoryFiles, hash = HASH): Promise<CertificateFile> => CertificateFile.open(files, "/data", hash);

it("a power loss keeps each appended certificate, and the torn one whole or not at all", async () => {
  await fc.assert(
    fc.property(certificates, fc.iterator(fc.boolean(), { minLength: Infinity }), async (all, survives) => {
      const files = new MemoryFiles();
      const file = await open(files);
      const disks: { readonly disk: MemoryFiles; readonly kept: number }[] = [];
      let kept = 0;
      const losePower = (): void =>
        void disks.push({ disk: files.afterPowerLoss({ sector: () => survives.next().value!, names: () => 0 }), kept });
      files.onStep = losePower;
      for (; kept < all.length; kept++) file.append(all[kept]!);
      losePower();
      for (const { disk, kept: least } of disks) {
        const { found } = await open(disk);
        expect(found).toEqual(all.slice(0, Math.max(least, found.length)));
      }
    }),
    { numRuns: 20 },
  );
});

it("a corrupt certificate and all later ones are dropped, and can be appended again", async () => {
  await fc.assert(
    fc.property(certificates, fc.nat(), async (all, at) => {
      const files = new MemoryFiles();
      const first = await open(files);
      for (const certificate of all) first.append(certificate);
      const bytes = files.bytesOf("/data/epochs");
      bytes[at % bytes.length]! ^= 1;
      const second = await open(files);
      expect(second.found.length).toBeLessThan(all.length);
      for (const certificate of all.slice(second.found.length)) second.append(certificate);
      expect((await open(files)).found).toEqual(all);
      expect((await open(files, new Uint8Array(32))).found).toEqual([]);
    }),
    { numRuns: 20 },
  );
});

it("a certificate whose sync has failed is durable after the next opening", async () => {
  const files = new MemoryFiles();
  const certificate = new Uint8Array(1_500).fill(7);
  const failed = await open(files);
  files.failsNextSync = /epochs/;
  expect(() => failed.append(certificate)).toThrow("/data/epochs");
  expect((await open(files)).found).toEqual([certificate]);
  expect((await open(files.afterPowerLoss({ sector: () => false, names: () => 0 }))).found).toEqual([certificate]);
});
