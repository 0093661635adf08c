import { expect, it } from "vitest";
import { keyEventsOf } from "./key-events.ts";

it("a keyspace notification needs the letter of its event", () => {
  const of = (event: string, flags: string): readonly unknown[] =>
    keyEventsOf({ database: 0, event, key: "a", isNew: true }, flags);
  for (const [event, letter] of [
    ["set", "$"],
    ["lpush", "l"],
    ["del", "g"],
    ["expired", "x"],
    ["evicted", "e"],
  ] as const) {
    expect(of(event, `E${letter}`)).toEqual([[`__keyevent@0__:${event}`, "a"]]);
    expect(of(event, "EA")).toHaveLength(1);
    expect(of(event, letter === "e" ? "Ex" : "Ee")).toEqual([]);
  }
});
