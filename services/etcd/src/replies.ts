// Reads the replies of the module's commands.
import type { ByteString, Reply } from "@quorate/machine";

export interface KeyValue {
  readonly key: ByteString;
  readonly value: ByteString;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The version of the key, which is 0 in the event of a deletion. */
  readonly version: number;
  readonly lease: string;
}

export const itemsIn = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === "array" ? reply.items : []);
export const textIn = (reply: Reply | undefined): ByteString => (reply?.kind === "bulk" ? reply.value : "");
export const numberIn = (reply: Reply | undefined): number => (reply?.kind === "integer" ? Number(reply.value) : 0);

/** Returns the field `name` of a map reply, or undefined if there is none. */
export const fieldIn = (reply: Reply, name: string): Reply | undefined =>
  reply.kind === "map" ? reply.entries.find(([field]) => textIn(field) === name)?.[1] : undefined;

export function keyValueIn(reply: Reply | undefined): KeyValue | undefined {
  if (reply?.kind !== "array") return undefined;
  const [key, value, createRevision, modRevision, version, lease] = reply.items;
  return {
    key: textIn(key),
    value: textIn(value),
    createRevision: numberIn(createRevision),
    modRevision: numberIn(modRevision),
    version: numberIn(version),
    lease: textIn(lease),
  };
}
