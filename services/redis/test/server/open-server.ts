// Opens a Redis server over a cluster of one replica. Everything is closed after the test.

import type { Access, ClientServer, Counter } from "@quorate/server";
import { NO_SIGN_IN } from "@quorate/server";
import { atEnd, RespClient } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica, type SoloOptions, type SoloReplica } from "@quorate/test-kit/solo-replica";
import { type RedisServerOptions, startRedisServer } from "../../src/server/redis-server.ts";

export interface TestServer {
  readonly replica: SoloReplica;
  readonly server: ClientServer;
  readonly port: number;
  /** The reasons for which the server refused clients. */
  readonly refusals: readonly string[];
  connect(): Promise<RespClient>;
}

export interface TestServerOptions extends Partial<Omit<RedisServerOptions, "replica">> {
  readonly clientMemoryBytes?: number;
  readonly solo?: SoloOptions;
  readonly makeAccess?: (replica: SoloReplica) => Access;
}

/** An access policy that lets every client run every command without signing in. */
export const OPEN: Access = {
  open: true,
  anonymous: "",
  permissionsOf: () => undefined,
  tenantStepsOf: () => 0,
  connect: () => () => {},
  acceptsCertificate: () => false,
  signIn: async () => undefined,
  anonymousStamp: undefined,
  catchUp: async () => true,
  signedIn: (user) => ({ ...NO_SIGN_IN, user }),
  refusal: () => undefined,
  refusalFor: () => undefined,
  onRevoked: () => () => {},
  seal: (words) => words,
};

export async function openTestServer({
  solo,
  makeAccess,
  clientMemoryBytes,
  ...options
}: TestServerOptions = {}): Promise<TestServer> {
  const replica = createSoloReplica(solo);
  replica.connections.gate.limitMemory(clientMemoryBytes);
  atEnd(() => replica.close());
  const refusals: string[] = [];
  const host = testHost(replica, { access: makeAccess?.(replica) ?? OPEN });
  const counter = (): Counter => ({ inc: ({ reason } = {}) => void (reason && refusals.push(reason)) });
  const server = await startRedisServer({ ...host, instruments: { ...host.instruments, counter }, ...options });
  atEnd(() => server.close());
  const port = Number(server.address.split(":")[1]);
  return { replica, server, port, refusals, connect: () => RespClient.connect(port) };
}
