// Decodes a request with a limit on its fields. A field of two bytes becomes an object, so the size of a request does not bound its memory.
import protobuf from "protobufjs/light.js";
import { bufferOf } from "./messages.ts";
import { Status } from "./status.ts";

/** The largest transaction without inner ones has about 5,000 fields. */
export const FIELDS_MAX = 8192;

export const tooManyFields = (): Status =>
  new Status("INVALID", `the request has more than ${FIELDS_MAX} fields; divide it into several requests`);

class CountingReader extends protobuf.BufferReader {
  #fields = 0;

  override tag(): number {
    this.#count(1);
    return super.tag();
  }

  /** The items of a packed list have no tags. */
  override int32s(list?: number[]): number[] {
    const items = super.int32s(list);
    this.#count(items.length);
    return items;
  }

  #count(fields: number): void {
    this.#fields += fields;
    if (this.#fields > FIELDS_MAX) throw tooManyFields();
  }
}

export const decodeRequest = (type: protobuf.Type, bytes: Uint8Array): unknown =>
  type.decode(new CountingReader(bufferOf(bytes)));
