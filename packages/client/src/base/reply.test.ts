import { expect, it } from "vitest";
import { errorIn } from "./reply.ts";

it("an error in a reply has the code ERR unless its first word is in capitals", () => {
  expect(errorIn({ error: "NOPERM no access" })).toEqual({ code: "NOPERM", message: "no access" });
  expect(errorIn({ error: "Index already exists" })).toEqual({ code: "ERR", message: "Index already exists" });
});
