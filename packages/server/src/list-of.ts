import { z } from "zod";

const List = z.core.$constructor<z.ZodArray>("List", (list, definition) => {
  z.ZodArray.init(list, definition);
  const parseArray = list._zod.parse;
  list._zod.parse = (payload, context) => {
    if (!Array.isArray(payload.value)) return parseArray(payload, context);
    const items: unknown[] = [];
    for (const value of payload.value) {
      const item = definition.element._zod.run({ value, issues: [] }, context) as z.core.ParsePayload;
      if (item.issues.length > 0) {
        payload.issues.push(...z.core.util.prefixIssues(items.length, item.issues));
        return payload;
      }
      items.push(item.value);
    }
    payload.value = items;
    return payload;
  };
});

/**
 * The schema of an array in JSON from a client, a peer or a stranger. It stops at the first invalid item. The array of Zod reports
 * each one, which takes a hundred times as long as parsing the JSON. The schema of the item must not be asynchronous.
 */
export function listOf<Item extends z.ZodType>(element: Item): z.ZodArray<Item> {
  return new List({ type: "array", element }) as z.ZodArray<Item>;
}
