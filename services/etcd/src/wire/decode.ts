// Decodes a request with a limit on its fields. A field of two bytes becomes an object, so the size of a request does not bound its memory.
import protobuf from "protobufjs/light.js";
import { DEFAULT_OPERATIONS } from "../module/requests.ts";
import { DEFAULT_REQUEST_BYTES } from "../module/words.ts";
import { bufferOf } from "./messages.ts";
import { Status } from "./status.ts";

export interface RequestLimits {
  readonly bytesMax: number;
  /** The maximum number of comparisons in a transaction, and of operations in each of its branches. */
  readonly operationsMax: number;
  readonly fieldsMax: number;
}

/**
 * The number of protobuf fields that a request may contain for each operation that the limit `operationsMax` allows. An etcd
 * transaction has a list of comparisons and two branches, and that limit applies to each of the three separately. So this number
 * must cover one comparison and two operations, which together have at most about 40 fields.
 */
const FIELDS_PER_OPERATION = 64;

/** Builds the limits for decoding a request. The defaults are those of etcd. */
export function requestLimits(
  bytesMax: number = DEFAULT_REQUEST_BYTES,
  operationsMax: number = DEFAULT_OPERATIONS,
): RequestLimits {
  return { bytesMax, operationsMax, fieldsMax: FIELDS_PER_OPERATION * Math.max(DEFAULT_OPERATIONS, operationsMax) };
}

export const tooManyFields = (fieldsMax: number): Status =>
  new Status("INVALID", `the request has more than ${fieldsMax} fields; divide it into several requests`);

class CountingReader extends protobuf.BufferReader {
  readonly #fieldsMax: number;
  #fields = 0;

  constructor(bytes: Buffer, fieldsMax: number) {
    super(bytes);
    this.#fieldsMax = fieldsMax;
  }

  override tag(): number {
    this.#count(1);
    return super.tag();
  }

  /** Reads a packed list and counts each item as a field, because the items have no tags that `tag` would count. */
  override int32s(list?: number[]): number[] {
    const items = super.int32s(list);
    this.#count(items.length);
    return items;
  }

  #count(fields: number): void {
    this.#fields += fields;
    if (this.#fields > this.#fieldsMax) throw tooManyFields(this.#fieldsMax);
  }
}

export const decodeRequest = (type: protobuf.Type, bytes: Uint8Array, { fieldsMax }: RequestLimits): unknown =>
  type.decode(new CountingReader(bufferOf(bytes), fieldsMax));
