// A module that repeats one function of the host, and declares no steps.
import { type CommandContext, type HostRecords, type Module, NO_KEYS, OK } from "@quorate/machine";

const PASSES = 2000;
const KIND = { name: "host" };
const OWNER = { name: "mallory", id: 4, isProven: false };

export const HOST_CALLS: Readonly<Record<string, (context: CommandContext, pass: number) => unknown>> = {
  // The canary: `peek` has no price, and is no part of the host.
  "records.peek": (context) => {
    const records = context.records(KIND) as HostRecords & { peek: HostRecords["get"] };
    for (let count = 0; count < 20; count++) records.peek("k");
  },
  find: (context) => context.find("GET"),
  check: (context) => context.check(["GET", "k"]),
  call: (context) => context.call(["GET", "k"]),
  random: ({ random }) => random.below(10),
  "access.owner": ({ access }) => access.owner,
  "access.isAdministrator": ({ access }) => access.isAdministrator,
  "access.keyFilter": ({ access }) => access.keyFilter,
  "access.usersRevision": ({ access }) => access.usersRevision,
  "access.permits": (context) => context.access.permits(context.find("get")!, ["GET", "k"]),
  "access.permissionsOf": ({ access }) => access.permissionsOf(OWNER),
  "access.exists": ({ access }) => access.exists(OWNER),
  "access.readUser": ({ access }) => access.readUser("mallory"),
  "databases.select": ({ databases }, pass) => databases.select(pass % 16),
  "databases.visit": ({ databases }, pass) => databases.visit(pass % 16, () => 0),
  "databases.bytesMax": ({ databases }) => databases.bytesMax,
  "databases.spareBytes": ({ databases }) => databases.spareBytes,
  "databases.swap": ({ databases }) => databases.swap(0, 1),
  "databases.flushAll": ({ databases }) => databases.flushAll(),
  "databases.derivedIndexesWhere": ({ databases }) => databases.derivedIndexesWhere(() => true),
  "keys.read": ({ keys }) => keys.read("k"),
  "keys.peek": ({ keys }) => keys.peek("k"),
  "keys.writeString": ({ keys }) => keys.writeString("k", "v", "set"),
  "keys.readCollection": ({ keys }) => keys.readCollection("hash", "hash"),
  "records.get": (context) => context.records(KIND).get("k"),
  "records.range": (context) => context.records(KIND).range({ from: "", limit: 1 }),
  "records.put": (context) => context.records(KIND).put("k", "v"),
  "records.delete": (context) => context.records(KIND).delete("k"),
  "records.usageOf": (context) => context.records(KIND).usageOf(0),
  "scripts.count": ({ scripts }) => scripts.count,
  "scripts.libraries": ({ scripts }) => scripts.libraries(),
  "membership.roster": ({ membership }) => membership.roster,
  "membership.mayEnterByzantineMode": ({ membership }) => membership.mayEnterByzantineMode,
};

export const hostLoop: Module = {
  name: "host",
  families: [
    {
      name: "host",
      title: "",
      commands: [
        {
          name: "HOST.LOOP",
          arity: 2,
          flags: ["write"],
          keys: NO_KEYS,
          summary: "",
          syntax: "",
          examples: [{ run: "HOST.LOOP find", reply: "OK" }],
          run(context, [name]) {
            for (let pass = 0; pass < PASSES; pass++) HOST_CALLS[name!]!(context, pass);
            return OK;
          },
        },
      ],
    },
  ],
};
