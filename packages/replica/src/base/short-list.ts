import { z } from "zod";

/** A list from a stranger. Zod reports each invalid item, which takes long, so the length is checked before the items. */
export const shortList = <Item>(item: z.ZodType<Item>, lengthMax: number): z.ZodType<Item[]> =>
  z.array(z.unknown()).max(lengthMax).pipe(z.array(item));
