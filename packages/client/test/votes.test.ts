import { expect, it } from "vitest";
import { voteCmd } from "../src/votes/vote-commands.ts";

it("reading a vote refuses the terms of another vote, which a key would then sign", () => {
  const { decode } = voteCmd.get(3);
  expect(decode({ map: [["id", 3]] })?.id).toBe(3);
  expect(() => decode({ map: [["id", 7]] })).toThrow("the reply is not vote 3");
});
