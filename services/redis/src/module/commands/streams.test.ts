// What the comparison with Redis does not cover: IDs from log time, approximate trimming, and repeated reads.

import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

describe("XADD", () => {
  it("makes IDs from log time that never decrease", () => {
    const driver = new Driver({ time: 5000 });
    expect(driver.cli("XADD s * f v")).toBe('"5000-0"');
    expect(driver.cli("XADD s * f v")).toBe('"5000-1"');
    driver.time = 5001;
    expect(driver.cli("XADD s * f v")).toBe('"5001-0"');
    expect(driver.cli("XADD s 6000-7 f v")).toBe('"6000-7"');
    expect(driver.cli("XADD s * f v")).toBe('"6000-8"');
  });

  it("trims whole blocks of 100 entries with ~", () => {
    const driver = new Driver();
    const add = (at: number): string => driver.cli(`XADD s MAXLEN ~ 555 ${at}-0 f v`);
    for (let at = 1; at <= 655; at++) add(at);
    expect(driver.cli("XLEN s")).toBe("(integer) 555");
    for (let at = 656; at <= 1000; at++) add(at);
    expect(driver.cli("XLEN s")).toBe("(integer) 600");
    expect(driver.cli("XTRIM s MAXLEN ~ 200 LIMIT 250")).toBe("(integer) 200");
    expect(driver.cli("XTRIM s MINID ~ 799")).toBe("(integer) 100");
    expect(driver.cli("XTRIM s MINID ~ 801")).toBe("(integer) 100");
    expect(driver.cli("XDEL s 850-0")).toBe("(integer) 1");
    expect(driver.cli("XTRIM s MAXLEN ~ 0")).toBe("(integer) 199");
  });

  it("trims smaller blocks if fewer entries should remain", () => {
    const driver = new Driver();
    for (let at = 1; at <= 99; at++) driver.cli(`XADD s MAXLEN ~ 20 ${at}-0 f v`);
    expect(driver.cli("XLEN s")).toBe("(integer) 29");
  });
});

describe("XPENDING", () => {
  it("returns the log time since the last delivery, and XCLAIM respects it", () => {
    const driver = new Driver();
    driver.cli("XADD s 1-0 f v");
    driver.cli("XGROUP CREATE s g 0");
    driver.cli("XREADGROUP GROUP g ann STREAMS s >");
    driver.time += 500;
    expect(driver.cli("XPENDING s g IDLE 500 - + 9")).toContain("3) (integer) 500");
    expect(driver.cli("XCLAIM s g bob 501 1-0 JUSTID")).toBe("(empty array)");
    expect(driver.cli("XCLAIM s g bob 500 1-0 JUSTID")).toBe('1) "1-0"');
  });
});
