// A module that passes any string and any number to the host, including those that no record can hold.
import {
  bulk,
  type CommandContext,
  type DerivedIndex,
  declareErrors,
  type KeyEntry,
  type Module,
  NO_KEYS,
  utf8,
} from "@quorate/machine";
import { createRng, type Rng } from "@quorate/sim";

const errors = declareErrors("careless", { quoted: "ERR '{0}'" });
const KIND = { name: "careless" };
const DEADLINE = "careless.due";
const ODD_CHANCE = 1 / 4;
const NAMES = ["a", "b", "¬"];
/** The disk would store "€" as "¬". The cache of keys has the key "a" of database 1 under the last name. */
const ODD_NAMES = ["€", "a\uffff", "\u0100\u0101a"];
/** A module in JavaScript can also pass a value that is no string. */
const ODD_VALUES = ["€", "\ud800", "€".repeat(5000), 7, ["a"]] as readonly string[];
const ODD_NUMBERS = [-0, -1, 0.5, 1.5, 2 ** 48, 2 ** 60, -(2 ** 60), Number.NaN];
const TYPES = ["string", "list", "hash", "zset", "text"] as readonly KeyEntry["type"][];

function argumentsFrom(rng: Rng) {
  const draw =
    <Value>(usual: readonly Value[], odd: readonly Value[]) =>
    () =>
      rng.pick(rng.chance(ODD_CHANCE) ? odd : usual);
  return {
    name: draw(NAMES, ODD_NAMES),
    value: draw(["", "v", "v".repeat(5000)], ODD_VALUES),
    number: draw([0, 1, 2], ODD_NUMBERS),
    type: () => rng.pick(TYPES),
  };
}

function write(context: CommandContext, rng: Rng): void {
  const { databases, derivedIndexes, keys, meter, scripts, time } = context;
  const records = context.records(KIND);
  const { name, number, type, value } = argumentsFrom(rng);
  const key = name();
  const later = () => time + 500 + number();
  const indexOf = (kind: DerivedIndex["type"]) =>
    derivedIndexes.all.find((each) => each.type === kind) ??
    derivedIndexes.create({
      module: KIND.name,
      name: name(),
      type: kind,
      prefixes: [name()],
      isPassive: true,
      outputKey: NAMES[0]!,
    });
  const calls = [
    () => keys.writeString(key, value(), name(), rng.pick([0, later(), number()])),
    () => keys.read(key) && keys.write(key, { ...keys.read(key)!, type: type() }, "set"),
    () => keys.read(key) && keys.write(key, { ...keys.read(key)!, body: value() }, "set"),
    () => keys.read(key) && keys.expire(key, later(), name()),
    () => keys.read(key) && keys.remove(key, name()),
    () => {
      const collection = keys.newCollection(type());
      for (const field of NAMES) collection.index.put(field, "");
      collection.index.removeRange(0, rng.pick([0, 1, 1.5]));
      (collection.scores ?? collection.index).put(name(), name());
      keys.saveCollection(key, collection, "set");
    },
    () => {
      const hash = keys.withExpiries(keys.newCollection(type()));
      hash.index.put("a", "");
      hash.expiries.setAll([["a", later()]]);
      keys.saveCollection(key, hash, "set");
    },
    () => keys.scan(number(), 10),
    () => databases.visit(number(), () => keys.writeString(key, "v", "set")),
    () => records.put(key, value()),
    () => records.delete(key),
    () => records.drop(`dropped ${key}`),
    () => records.range({ from: key, to: name(), limit: number() }),
    () => records.setDeadline(DEADLINE, key, later(), number()),
    () => derivedIndexes.keep(indexOf("all"), value()),
    () => derivedIndexes.addChangeRecord(indexOf("all"), [value()]),
    () => derivedIndexes.drop(indexOf("all")),
    () => {
      const derived = derivedIndexes.open(indexOf("hash"));
      derived.set(key, value());
      derived.save();
    },
    () => scripts.use("return 1", name),
    () => meter.step(200 + Math.min(number(), 2)),
    () => context.runUnpaid((work) => work.step(200 + Math.min(number(), 2))),
  ];
  rng.pick(calls)();
}

/** Returns all that the module can read, as a text that distinguishes all strings and numbers. */
function read(context: CommandContext): string {
  const { databases, derivedIndexes, keys } = context;
  const records = context.records(KIND);
  const ofDatabase = () => [
    keys.count,
    derivedIndexes.all,
    [...NAMES, ...ODD_NAMES].map((key) => [keys.read(key), records.get(key)]),
  ];
  return JSON.stringify(
    [0, 1, 2].map((database) => databases.visit(database, ofDatabase)),
    (_, each) => (Object.is(each, -0) ? "-0" : each),
  );
}

const FACTS = { keys: NO_KEYS, summary: "Calls the host.", syntax: "", examples: [] };

export const carelessModule: Module = {
  ...KIND,
  families: [
    {
      ...KIND,
      title: "Careless",
      commands: [
        {
          ...FACTS,
          name: "CARELESS.WRITE",
          arity: 2,
          flags: ["write"],
          run(context, [seed]) {
            const rng = createRng(seed!);
            write(context, rng);
            return bulk(argumentsFrom(rng).name());
          },
        },
        { ...FACTS, name: "CARELESS.READ", arity: 1, flags: ["readonly"], run: (context) => bulk(utf8(read(context))) },
      ],
    },
  ],
  deadlines: [
    {
      name: DEADLINE,
      run(_, { at }) {
        throw errors.quoted(argumentsFrom(createRng(String(at))).name());
      },
    },
  ],
  onKeyChange: () => 0,
  captures: {
    onChange: () => 0,
    onOverflow: () => 0,
    nextWork: () => undefined,
    onChangeRecords: () => undefined,
    countsOf: () => ({ changeRecords: 0, isStopped: false }),
  },
};
