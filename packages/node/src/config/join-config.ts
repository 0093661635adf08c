// The settings with which replicas form a cluster and join it by themselves.
import { parseS3Url, type S3Location, type S3Options } from "@quorate/replica";
import { type Address, addressSchema, MEMBER_ADDRESSES, type Setting } from "@quorate/server";
import { z } from "zod";

export type FirstBackup =
  { readonly kind: "file"; readonly path: string } | (S3Options & { readonly kind: "s3"; readonly object: S3Location });

/** The `join.*` settings of a replica, with which it forms or joins a cluster by itself. Paths are absolute. */
export interface JoinConfig {
  readonly secret: string;
  readonly members: ReadonlyMap<string, Address>;
  readonly address: Address;
  readonly cluster: string | undefined;
  readonly admin: string | undefined;
  readonly monitor: string | undefined;
  readonly restore: FirstBackup | undefined;
}

export type ParsedJoin = Partial<Omit<JoinConfig, "restore"> & { readonly restore: string }>;

const file = (key: string, help: string): Setting => ({
  key: `join.${key}`,
  help,
  value: "FILE",
  schema: z.string({ error: "give the path of a file" }).min(1, { error: "give the path of a file" }),
  path: true,
});

export const JOIN_SETTINGS: readonly Setting[] = [
  file("secret", "shared secret with which an empty replica forms or joins the cluster by itself"),
  {
    key: "join.members",
    help: "the initial members of the cluster, with their peer addresses; the same on all replicas",
    ...MEMBER_ADDRESSES,
  },
  {
    key: "join.address",
    help: "address of this replica for the other members, if it is not an initial member",
    value: "HOST:PORT",
    schema: addressSchema(1),
  },
  {
    key: "join.cluster",
    help: "id of the only cluster that this replica may join; it then forms no new one",
    value: "ID",
    schema: z.string({ error: "give the id in quotes" }).regex(/^[0-9a-f]{32}$/, {
      error: "give the 32 digits that quorate status prints",
    }),
  },
  file("admin", "token of the user admin, which a new cluster starts with"),
  file("monitor", "token of the user monitor, which reads metrics and status but no data"),
  {
    ...file(
      "restore",
      "backup whose content a new cluster starts with: a file or s3://BUCKET/KEY; the same for all initial members",
    ),
    // A folder is refused, because its newest backup could change while the initial members read it.
    schema: z
      .string({ error: "give the path of a file" })
      .min(1, { error: "give the path of a file" })
      .refine((text) => !text.startsWith("s3:") || /[^/]$/.test(parseS3Url(text)?.key ?? ""), {
        error: "give s3://BUCKET/KEY of one backup; quorate backup verify s3://BUCKET/FOLDER/ names the newest",
      }),
  },
];

/**
 * Assembles the `join.*` settings, or returns undefined if none is given. A missing required value becomes an empty one, which
 * `checkConfig` refuses.
 */
export function joinConfigOf(
  { join, member }: { readonly join?: ParsedJoin; readonly member: string },
  path: (key: string) => string | undefined,
  s3: S3Options,
): JoinConfig | undefined {
  if (join === undefined) return undefined;
  const { members = new Map<string, Address>(), address = members.get(member), cluster } = join;
  const object = parseS3Url(join.restore ?? "");
  const backup = path("join.restore");
  return {
    secret: path("join.secret") ?? "",
    members,
    address: address ?? { host: "", port: 0 },
    cluster,
    admin: path("join.admin"),
    monitor: path("join.monitor"),
    restore: object ? { ...s3, kind: "s3", object } : backup === undefined ? undefined : { kind: "file", path: backup },
  };
}
