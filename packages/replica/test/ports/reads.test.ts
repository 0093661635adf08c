import { bytesOf } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Reads, type ReadsOptions } from "../../src/ports/reads.ts";

it("a stale read is answered when the log has passed an expiry in a commit that is not applied yet", () => {
  const driver = new Driver({ time: 1000 });
  driver.run("SET", "a", "1", "PX", "100");
  const reports = { check: () => undefined };
  const [clock, runtime] = [{ monotonic: () => 0 }, { logTime: 2000 }];
  const reads = new Reads({ machine: driver.machine, clock, reports, runtime } as unknown as ReadsOptions);
  expect(reads.stale(["GET", "a"].map(bytesOf), "")).toMatchObject({ reply: { value: "1" } });
});
