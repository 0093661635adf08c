// The `table` library.
import { TextBuilder } from "@quorate/counters";
import type { Runtime } from "../runtime.ts";
import { ELEMENT_BYTES, type LuaTable } from "../table.ts";
import { isTrue, type LuaValue, one, typeName } from "../value.ts";
import { library } from "./arguments.ts";

export function createTable(runtime: Runtime): LuaTable {
  return library(runtime, {
    concat(args) {
      const table = args.table(1);
      const separator = args.string(2, "");
      const first = args.integer(3, 1);
      const last = args.integer(4, table.length);
      const result = new TextBuilder();
      for (let at = first; at <= last; at++) {
        const text = runtime.toText(table.get(at));
        if (text === undefined)
          throw runtime.error(`invalid value (${typeName(table.get(at))}) at index ${at} in table for 'concat'`);
        runtime.allocate(text.length + separator.length);
        runtime.step();
        if (at > first && separator !== "") result.append(separator);
        result.append(text);
      }
      return result.finish();
    },
    foreach(args) {
      const table = args.table(1);
      const visitor = args.function(2);
      for (let entry = runtime.next(table, undefined); entry; entry = runtime.next(table, entry[0])) {
        const result = one(runtime.callback(visitor, entry));
        if (result !== undefined) return result;
      }
      return [];
    },
    foreachi(args) {
      const table = args.table(1);
      const visitor = args.function(2);
      for (let at = 1; at <= table.length; at++) {
        const result = one(runtime.callback(visitor, [at, table.get(at)]));
        if (result !== undefined) return result;
      }
      return [];
    },
    getn: (args) => args.table(1).length,
    insert(args) {
      const table = args.table(1);
      const end = table.length + 1;
      if (args.count === 2) runtime.rawSet(table, end, args.values[1]);
      else if (args.count === 3) {
        const at = args.integer(2);
        runtime.work(Math.max(0, end - at));
        for (let to = Math.max(end, at); to > at; to--) runtime.rawSet(table, to, table.get(to - 1));
        runtime.rawSet(table, at, args.values[2]);
      } else throw runtime.error("wrong number of arguments to 'insert'");
      return [];
    },
    maxn(args) {
      const table = args.table(1);
      let most = 0;
      for (let entry = runtime.next(table, undefined); entry; entry = runtime.next(table, entry[0])) {
        runtime.step();
        if (typeof entry[0] === "number") most = Math.max(most, entry[0]);
      }
      return most;
    },
    remove(args) {
      const table = args.table(1);
      const { length } = table;
      const at = args.integer(2, length);
      if (at < 1 || at > length) return [];
      const removed = table.get(at);
      runtime.work(length - at);
      for (let to = at; to < length; to++) runtime.rawSet(table, to, table.get(to + 1));
      runtime.rawSet(table, length, undefined);
      return removed;
    },
    sort(args) {
      const table = args.table(1);
      const before = args.values[1] === undefined ? undefined : args.function(2);
      // All comparisons share one list, because the memory of a callback's arguments is never refunded.
      const pair: LuaValue[] = [undefined, undefined];
      const isLess = (a: LuaValue, b: LuaValue): boolean => {
        runtime.step();
        if (before === undefined) return runtime.lt(a, b, runtime.site);
        pair[0] = a;
        pair[1] = b;
        return isTrue(one(runtime.callback(before, pair)));
      };
      // The copies count against the memory limit until the sort ends, because the comparison function can start another sort.
      const copiedBytes = ELEMENT_BYTES * table.length;
      runtime.allocate(copiedBytes);
      for (const [at, value] of mergeSort(table.array, isLess).entries()) runtime.rawSet(table, at + 1, value);
      runtime.memory += copiedBytes;
      return [];
    },
  });
}

/** Returns a sorted copy. The result is the same on every JavaScript engine, even if the comparison function is inconsistent. */
function mergeSort(values: readonly LuaValue[], isLess: (a: LuaValue, b: LuaValue) => boolean): readonly LuaValue[] {
  let from = [...values];
  let to: LuaValue[] = new Array(from.length);
  for (let width = 1; width < from.length; width *= 2) {
    for (let start = 0; start < from.length; start += 2 * width) {
      const middle = Math.min(start + width, from.length);
      const end = Math.min(start + 2 * width, from.length);
      for (let at = start, left = start, right = middle; at < end; at++) {
        const takesRight = right < end && (left >= middle || isLess(from[right], from[left]));
        to[at] = takesRight ? from[right++] : from[left++];
      }
    }
    [from, to] = [to, from];
  }
  return from;
}
