// A Byzantine member, which can log any command as any user, must not stop the vote that removes it.
import { OPERATORS_PANEL } from "@quorate/core";
import { clusterOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Key, withUsers } from "./fixtures.ts";

const [operator, successor] = [new Key(1), new Key(2)] as const;
const cluster = { ...clusterOf(5, 1), operators: { keys: [operator.voter.slice(4)], threshold: 1 } };
const OPEN = `VOTE.OPEN ${OPERATORS_PANEL} s 60000`;
const REMOVE = "THEN 2 MEMBER.REMOVE r5";

it("the operators vote at maxmemory, and other panels do not", () => {
  const driver = withUsers({ cluster });
  driver.cli("PANEL.SET p VOTERS ann");
  driver.cli("EVICTION.SET 1 noeviction");
  for (const line of ["VOTE.OPEN p s 60000", "PANEL.SET p VOTERS bob"]) expect(driver.cli(line)).toContain("OOM");
  const change = `4 PANEL.SET ${OPERATORS_PANEL} VOTERS ${successor.voter}`;
  expect(driver.as("root", `${OPEN} ${REMOVE} ${change}`)).toBe("(integer) 1");
  expect(driver.cli(operator.ballot(driver, 1, "yes"))).toBe("approved");
});
