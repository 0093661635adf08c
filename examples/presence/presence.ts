// A service that knows which devices are present. This file has its server.
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { importCounted } from "@quorate/instrument";
import type { Reply } from "@quorate/machine";
import {
  type ClientServer,
  Connection,
  gatedClient,
  listenForClients,
  printAddress,
  type ServerHost,
  type Service,
  showCertificate,
  tlsOptions,
} from "quorate/service";

export const { presenceModule } = await importCounted<typeof import("./module.ts")>(
  new URL("module.ts", import.meta.url),
);

/**
 * Starts the HTTP server of the presence service. `PUT /DEVICE/MILLISECONDS` is a heartbeat, and `GET /DEVICE` asks whether a
 * device is present. The Authorization header holds a token.
 */
async function start(host: ServerHost): Promise<ClientServer> {
  const { access, instruments, listen, replica, tls } = host;
  const requests = instruments.counter("presence_requests_total", "Requests of devices, by outcome.", ["outcome"]);
  const open = new Set<Connection>();
  const answer = async (
    { headers, method, socket, url = "" }: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> => {
    const connection = new Connection({
      replica,
      access,
      client: gatedClient(socket),
      onBroken: () => response.destroy(),
    });
    open.add(connection);
    response.once("close", () => open.delete(connection) && connection.close());
    // Without a valid token, the connection refuses the command if the cluster has users.
    if (headers.authorization) await connection.signIn(undefined, headers.authorization).catch(() => false);
    const words = [method === "PUT" ? "PRESENCE.BEAT" : "PRESENCE.HAS", ...url.slice(1).split("/")];
    connection.run(
      words.map((word) => Buffer.from(word)),
      (reply, outcome) => {
        requests.inc({ outcome });
        response.writeHead({ done: 200, refused: 409, indeterminate: 504 }[outcome]).end(textOf(reply));
      },
    );
  };
  const server = (tls === undefined ? createHttpServer() : createHttpsServer(tlsOptions(tls))).on("request", answer);
  await listenForClients(host, server, "presence");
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
