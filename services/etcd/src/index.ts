// The etcd service.
import { commaList, MEMBER_ADDRESSES, type Service } from "@quorate/server";
import { z } from "zod";
import { etcdModule } from "./module/index.ts";
import { DEFAULT_OPERATIONS, OPERATIONS_MAX } from "./module/requests.ts";
import { DEFAULT_REQUEST_BYTES, REQUEST_BYTES_MAX } from "./module/words.ts";
import type { EtcdSettings } from "./server/etcd-server.ts";

export type { EtcdSettings };

const countSchema = (min: number, max: number): z.ZodType =>
  z
    .int({ error: "give a whole number" })
    .min(min, { error: `give ${min} or more` })
    .max(max, { error: `give ${max} or less` });

export const etcdService: Service<"etcd", EtcdSettings> = {
  name: "etcd",
  module: etcdModule,
  server: {
    title: "etcd",
    clients: "etcd clients",
    localPort: 2_378,
    isOptional: true,
    scheme: "http",
    settings: [
      {
        key: "hosts",
        help: "additional host names of the etcd server, for its JSON gateway; the first one is announced to clients",
        value: "NAME,…",
        fromText: commaList,
        schema: z.array(z.string(), { error: "give a list of host names" }),
      },
      {
        key: "others",
        help: "etcd addresses of members for the member list, if they differ from those that the members announce",
        ...MEMBER_ADDRESSES,
        listsServers: true,
      },
      {
        key: "progress",
        help: "seconds between progress notifications, for idle watches that ask for them",
        value: "SECONDS",
        fromText: Number,
        schema: z
          .number({ error: "give a number of seconds" })
          .min(0.1, { error: "give 0.1 or more" })
          .max(86_400, { error: "give 86400 or less" }),
        default: "5",
      },
      {
        key: "request",
        help: "maximum size of a request, like etcd's --max-request-bytes",
        value: "BYTES",
        fromText: Number,
        schema: countSchema(1024, REQUEST_BYTES_MAX),
        default: String(DEFAULT_REQUEST_BYTES),
      },
      {
        key: "operations",
        help: "maximum number of operations in a transaction, like etcd's --max-txn-ops",
        value: "COUNT",
        fromText: Number,
        schema: countSchema(1, OPERATIONS_MAX),
        default: String(DEFAULT_OPERATIONS),
      },
    ],
    async start({ settings, ...host }) {
      // Loaded here, because most replicas do not run this server.
      const { startEtcdServer } = await import("./server/etcd-server.ts");
      return await startEtcdServer({ ...settings, ...host });
    },
  },
};
