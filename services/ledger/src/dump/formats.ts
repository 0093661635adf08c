// The files that hold a state: a genesis of geth or Besu, the output of `geth dump` as lines or as one object, anvil's
// `--dump-state`, and `quorate ledger export`. They differ only in where the accounts are, and in how they write numbers.
import { type Address, fromHex, type Hex, keccak, precompileAt, toHex } from "@quorate/evm";
import { CODE_BYTES_MAX } from "../module/settings.ts";
import type { JsonReader } from "./json-reader.ts";

export interface DumpedAccount {
  readonly address: Address;
  readonly nonce: bigint;
  readonly balance: bigint;
  readonly code: Hex;
  /** The root of the account's storage, if the file states one. */
  readonly root: Hex | undefined;
}

export interface DumpSink {
  account(account: DumpedAccount): void;
  slot(address: Address, slot: bigint, value: bigint): void;
  /** Called with the state root if the file states one. */
  root(root: Hex): void;
}

const FIELDS = new Set(["address", "nonce", "balance", "code", "codeHash", "root", "key"]);
const hashOf = (bytes: Hex): Hex => toHex(keccak(fromHex(bytes)));

function hexIn(json: JsonReader, text: string, name: string, fits: (digits: number) => boolean): Hex {
  const digits = text.replace(/^0x/, "").toLowerCase();
  if (!/^[\da-f]*$/.test(digits) || !fits(digits.length)) throw json.error(`invalid ${name}: ${text.slice(0, 80)}`);
  return `0x${digits}`;
}

/** Parses a storage slot or its value. Both are hexadecimal, even without `0x`. */
const wordIn = (json: JsonReader, text: string): bigint =>
  BigInt(`0x0${hexIn(json, text, "slot or value", (digits) => digits <= 64).slice(2)}`);

function numberIn(json: JsonReader, text: string, name: string, bits: bigint): bigint {
  if (/^(\d{1,78}|0x[\da-f]{1,64})$/i.test(text) && BigInt(text) >> bits === 0n) return BigInt(text);
  throw json.error(`invalid ${name}: ${text.slice(0, 80)}`);
}

/**
 * Reads one JSON object of a dump, and passes its accounts to `sink`. The object is either one account, or has accounts in its
 * field `alloc` or `accounts`. For such a nested account, `name` is its key, which is its address.
 */
function readObject(json: JsonReader, sink: DumpSink, name?: string): void {
  const fields: Record<string, string | undefined> = {};
  let storageAt: number | undefined;
  for (const field of json.members()) {
    if (field === "storage") storageAt = json.position;
    if (FIELDS.has(field)) fields[field] = json.scalar();
    else if (name !== undefined || (field !== "alloc" && field !== "accounts")) json.skip();
    else for (const address of json.members()) readObject(json, sink, address);
  }
  const root =
    fields["root"] === undefined ? undefined : hexIn(json, fields["root"], "root", (digits) => digits === 64);
  if (name === undefined && (fields["address"] ?? fields["balance"]) === undefined) {
    if (root !== undefined) sink.root(root);
    return;
  }
  const account = { ...accountOf(json, name ?? fields["address"], fields), root };
  sink.account(account);
  if (storageAt === undefined) return;
  // geth writes the address after the storage.
  const end = json.position;
  json.position = storageAt;
  for (const slot of json.members()) sink.slot(account.address, wordIn(json, slot), wordIn(json, json.scalar()));
  json.position = end;
}

function accountOf(
  json: JsonReader,
  name: string | undefined,
  { nonce = "0", balance = "0", code = "", codeHash, key }: Readonly<Record<string, string | undefined>>,
): Omit<DumpedAccount, "root"> {
  if (name === undefined) throw json.error("an account has no address; the node must keep the preimages of its keys");
  const account = {
    address: hexIn(json, name, "address", (digits) => digits === 40),
    nonce: numberIn(json, nonce, "nonce", 64n),
    balance: numberIn(json, balance, "balance", 256n),
    code: hexIn(json, code, "code", (digits) => digits % 2 === 0),
  };
  const problem = Object.entries({
    [`has more than ${CODE_BYTES_MAX} bytes of code`]: account.code.length / 2 - 1 > CODE_BYTES_MAX,
    "has code, but is a precompile here": account.code !== "0x" && precompileAt(account.address, false) !== undefined,
    "has other code than its codeHash": codeHash !== undefined && codeHash !== hashOf(account.code),
    "has another key": key !== undefined && key !== hashOf(account.address),
  }).find(([, applies]) => applies);
  if (problem !== undefined) throw json.error(`the account ${account.address} ${problem[0]}`);
  return account;
}

export function readState(json: JsonReader, sink: DumpSink): void {
  while (!json.isDone) readObject(json, sink);
}
