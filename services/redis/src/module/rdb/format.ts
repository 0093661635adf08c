// The numbers of the RDB format, which dumps and files share.

/** The codes of the value types, named as in Redis. */
export const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  hash: 4,
  zset2: 5,
  module2: 7,
  listZiplist: 10,
  setIntset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  listQuicklist: 14,
  streamListpacks: 15,
  hashListpack: 16,
  zsetListpack: 17,
  listQuicklist2: 18,
  streamListpacks2: 19,
  setListpack: 20,
  streamListpacks3: 21,
  /** Valkey's hash with field expiries. From this code on, Redis and Valkey use the same codes for different types. */
  valkeyHash2: 22,
  hashMetadata: 24,
  hashListpackEx: 25,
  streamListpacks4: 26,
  streamListpacks5: 27,
  array: 28,
} as const;

/** The codes that a file has in place of a type, for all that is not a key. */
export const OPCODE = {
  slotInfo: 244,
  library: 245,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  auxiliary: 250,
  sizes: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const;

/** The versions of the format. A server refuses a higher version than its own, and Valkey also refuses 12 to 79. */
export const VERSION = { redis7: 10, redis74: 12, valkey9: 80 } as const;

/** The codes that precede each item in the data of a module. */
export const MODULE_ITEM = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;

/** The id of RedisJSON's data type, with version 3 of its encoding. */
export const DOCUMENT_ID = "\x45\xe2\x52\x38\xdf\x91\x2c\x03";
