// A service that knows which devices are present. A device is present until its last heartbeat has expired.
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import type { AddressInfo } from "node:net";
import {
  type CommandDefinition,
  type DeadlineKind,
  integer,
  type Module,
  NO_KEYS,
  type RecordKind,
  type Reply,
  rangedInteger,
} from "@quorate/machine";
import {
  type ClientServer,
  Connection,
  listenAt,
  printAddress,
  type ServerHost,
  type Service,
  showCertificate,
} from "@quorate/server";

const DAY_MS = 86_400_000;

/** By device: the end of its presence. The user of the last heartbeat owns the record, and each tenant has its own devices. */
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
    const [before, owner] = [records.get(device), context.access.owner.id];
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

/** `PUT /DEVICE/MILLISECONDS` is a heartbeat, and `GET /DEVICE` asks for a device. The header Authorization holds a token. */
async function start({ access, instruments, listen, replica, tls }: ServerHost): Promise<ClientServer> {
  const requests = instruments.counter("presence_requests_total", "Requests of devices, by outcome.", ["outcome"]);
  const open = new Set<Connection>();
  const answer = async ({ headers, method, url = "" }: IncomingMessage, response: ServerResponse): Promise<void> => {
    const connection = new Connection({ replica, access, onBroken: () => response.destroy() });
    open.add(connection);
    response.once("close", () => open.delete(connection) && connection.close());
    // Without a valid token, the connection refuses the command if the cluster has users.
    if (headers.authorization) await connection.signIn(undefined, headers.authorization).catch(() => false);
    const words = [method === "PUT" ? beat.name : has.name, ...url.slice(1).split("/")];
    connection.run(
      words.map((word) => Buffer.from(word)),
      (reply, outcome) => {
        requests.inc({ outcome });
        response.writeHead({ done: 200, refused: 409, indeterminate: 504 }[outcome]).end(textOf(reply));
      },
    );
  };
  const server = (tls === undefined ? createHttpServer() : createHttpsServer(tls)).on("request", answer);
  await listenAt(listen, server, "presence");
  return {
    name: "presence",
    address: printAddress({ ...listen, port: (server.address() as AddressInfo).port }),
    get connections() {
      return open.size;
    },
    renewCertificate: (renewed) => showCertificate(server, {}, renewed),
    close: () => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()),
  };
}

const textOf = (reply: Reply): string =>
  reply.kind === "integer" ? String(reply.value) : "text" in reply ? reply.text : "";

export const presence: Service = {
  name: "presence",
  module: presenceModule,
  server: { title: "presence", clients: "devices", localPort: 6_000, scheme: "http", start },
};
