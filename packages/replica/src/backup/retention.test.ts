import { expect, it } from "vitest";
import { expiredNames } from "./retention.ts";

const HOUR_MS = 3_600_000;
const NOW = Date.parse("2027-02-01T00:00:00Z");

const nameOf = (hoursAgo: number, kind = "backup"): string =>
  `quorate-${new Date(NOW - hoursAgo * HOUR_MS).toISOString().slice(0, 19).replaceAll(":", "-")}Z.${kind}`;
const withArchives = (...ages: readonly number[]): string[] =>
  ages.flatMap((age) => [nameOf(age, "archive"), nameOf(age)]);
const expired = (names: readonly string[], keep: number, hasArchive = true) =>
  expiredNames([...names, "notes"], { keep, everyMs: 24 * HOUR_MS, now: NOW, hasArchive });

it("scheduled backups beyond keep expire with their archives", () => {
  expect(expired(withArchives(96, 72, 48, 24, 0), 3)).toEqual(withArchives(96, 72));
  expect(expired(withArchives(2, 1, 0), 1)).toEqual(withArchives(2, 1));
});

it("backups after gaps do not displace older ones", () => {
  expect(expired(withArchives(50, 26, 2, 1, 0), 3)).toEqual([]);
  expect(expired(withArchives(50, 26, 2, 1, 0), 3, false)).toEqual(withArchives(50, 26));
});

it("beyond twice keep, the backups with the shortest archives expire", () => {
  expect(expired(withArchives(50, 26, 9, 8.5, 6, 3, 2.9, 0), 3)).toEqual(withArchives(9, 3));
});

it("the archive folder of a failed backup stays as long as the backup before it", () => {
  const names = [...withArchives(72, 48, 24, 0), ...[100, 60, 30].map((age) => nameOf(age, "archive"))];
  expect(expired(names, 3)).toEqual([nameOf(100, "archive"), ...withArchives(72), nameOf(60, "archive")]);
});
