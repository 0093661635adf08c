// The module of the service. A device is present until its last heartbeat has expired.
import {
  type CommandDefinition,
  type DeadlineKind,
  integer,
  type Module,
  NO_KEYS,
  type RecordKind,
  rangedInteger,
} from "@quorate/machine";

const DAY_MS = 86_400_000;

/**
 * The kind of record that stores, for each device, the time at which the device stops counting as present. A record counts
 * against the quota of the user that sent the last heartbeat. Each tenant has its own devices.
 */
const DEVICES: RecordKind = { name: "presence.device", hasOwners: true, isForTenants: true };

const beat: CommandDefinition = {
  name: "PRESENCE.BEAT",
  arity: 3,
  flags: ["write", "grows"],
  keys: NO_KEYS,
  summary: "Keeps a device present for a time. Returns 1 if the device was absent.",
  syntax: "PRESENCE.BEAT device milliseconds",
  examples: [{ run: "PRESENCE.BEAT pump 5000", reply: "(integer) 1" }],
  run(context, [device = "", ms = ""]) {
    const until = context.start + rangedInteger(ms, 1, DAY_MS);
    const records = context.records(DEVICES);
    const before = records.get(device);
    const owner = context.access.owner.id;
    if (before !== undefined) records.clearDeadline(loss.name, device, Number(before), records.ownerOf(device));
    records.put(device, String(until), owner);
    records.setDeadline(loss.name, device, until, owner);
    return integer(before === undefined ? 1 : 0);
  },
};

const has: CommandDefinition = {
  name: "PRESENCE.HAS",
  arity: 2,
  flags: ["readonly"],
  keys: NO_KEYS,
  summary: "Returns 1 if a device is present.",
  syntax: "PRESENCE.HAS device",
  examples: [{ run: "PRESENCE.HAS pump", reply: "(integer) 0" }],
  run: (context, [device = ""]) => integer(context.records(DEVICES).get(device) === undefined ? 0 : 1),
};

const loss: DeadlineKind = {
  name: "presence.loss",
  runsCommands: true,
  // Redis clients can read the losses of each device from a hash. If the command fails, for example at `maxmemory`, the loss is not counted.
  run(context, { id: device }) {
    context.records(DEVICES).delete(device);
    context.call(["HINCRBY", "presence:losses", device, "1"]);
  },
  discard: (context, { id: device }) => context.records(DEVICES).delete(device),
};

export const presenceModule: Module = {
  name: "presence",
  families: [{ name: "presence", title: "Presence of devices", isForTenants: true, commands: [beat, has] }],
  records: [DEVICES],
  deadlines: [loss],
};
