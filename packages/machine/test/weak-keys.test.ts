// Ed25519 keys of small order, for which anyone can sign.
import { Point } from "@noble/ed25519";
import { fromHex, isWeakKey, toHex } from "@quorate/core";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { byteString } from "../src/index.ts";

const GENERATOR = Point.fromHex("26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05");
const { p: PRIME } = Point.CURVE();

/**
 * Returns all byte encodings of a point's y coordinate: with both signs of x, and also with the non-canonical y + p where that
 * fits.
 */
function encodingsOf({ y }: Point): readonly Uint8Array[] {
  return [y, y + PRIME]
    .filter((each) => each < 2n ** 255n)
    .flatMap((each) => [each, each + 2n ** 255n])
    .map((each) => fromHex(each.toString(16).padStart(64, "0")).reverse());
}

const POINTS = Array.from({ length: 8 }, (_, at) => GENERATOR.multiplyUnsafe(BigInt(at + 1)));

it("the multiples of the test's point are all eight points of small order", () => {
  expect(new Set(POINTS.map((point) => point.toHex())).size).toBe(8);
  expect(POINTS.every((point) => point.isSmallOrder())).toBe(true);
  expect(isWeakKey(Point.BASE.toBytes())).toBe(false);
});

it("no user, voter or session gets a key of small order, in any encoding", () => {
  const driver = new Driver();
  for (const key of POINTS.flatMap(encodingsOf))
    for (const words of [
      ["USER.SET", "root", "KEY", toHex(key), "+@all"],
      ["PANEL.SET", "p", "VOTERS", `key:${toHex(key)}`],
      ["SESSION.OPEN", "KEY", byteString(key)],
    ])
      expect(driver.run(...words), words[0]).toMatchObject({ text: expect.stringContaining("small order") });
});
