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
 * Returns the schema of a JSON array from an untrusted source, such as a client or a peer. Validation stops at the first invalid
 * item. Zod's own array schema reports every invalid item, which takes a hundred times as long as parsing the JSON. The schema of
 * the item must not be asynchronous.
 */
export function listOf<Item extends z.ZodType>(element: Item): z.ZodArray<Item> {
  return new List({ type: "array", element }) as z.ZodArray<Item>;
}
