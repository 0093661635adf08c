// A state in a file: Ethereum's root of it, and its chunks for ETH.IMPORT. Both depend only on the state, not on the form of the file.
import { closeSync, fstatSync, openSync } from "node:fs";
import { type Address, encodeRlp, fromBigInt, fromHex, type Hex, keccak, SortedTrie, toHex } from "@quorate/evm";
import type { ByteString } from "@quorate/machine";
import { hashOf, hexOf, quantity } from "../module/encoding.ts";
import { LAST_LINK, linkOf } from "../module/import.ts";
import { readState } from "./formats.ts";
import { DumpError, JsonReader } from "./json-reader.ts";
import { SortedLines } from "./sorted-lines.ts";

/**
 * The approximate size of the chunks in which ETH.IMPORT receives a dump of a state. The `importHash` of a dump is computed from
 * its chunks, so changing how chunks are formed changes that hash for every dump.
 */
const CHUNK_BYTES = 128 * 1024;
/**
 * The marker for a line that describes an account, in the sorted lines of a state dump. The line of a storage slot has the slot's
 * hash in this position. The marker sorts after every such hash, so an account's line follows the lines of its storage slots.
 */
const ACCOUNT = "x";
const NO_ROOT = "-";
const PREIMAGES = "the file has changed, or the node lacks the preimages of some keys";

export type Progress = (task: string, done: number, total: number) => void;

/**
 * The fields of a line in the sorted dump. The line of a storage slot is `owner slotHash address slot value`. The line of an
 * account is `owner x address nonce balance code root`. In both, `owner` is the hash of the account's address.
 */
type Fields = readonly [owner: string, key: string, address: Address, ...values: string[]];

const digitsOfHash = (bytes: Uint8Array): string => toHex(keccak(bytes)).slice(2);
const fieldsOf = (line: string): Fields => line.split(" ") as unknown as Fields;

export class Dump {
  readonly stateRoot: Hex;
  /** Whether the dump file names its Ethereum state root. If so, that root equals the computed `stateRoot`. */
  readonly hasRoot: boolean;
  /**
   * The hash chain over the chunks of the dump. Entry i is the hash of chunk i together with entry i + 1, so it covers all chunks
   * from i on. The final entry is a constant that marks the end.
   */
  readonly links: readonly Hex[];
  readonly counts: { accounts: number; slots: number; codeBytesMax: number } = {
    accounts: 0,
    slots: 0,
    codeBytesMax: 0,
  };
  readonly #lines = new SortedLines();

  /**
   * Reads and verifies a dump file. Throws a `DumpError` if the file is invalid, or does not match a root that it states. Call
   * `close` afterwards.
   */
  constructor(path: string, progress: Progress) {
    try {
      const named = this.#read(path, progress);
      this.stateRoot = this.#root(progress);
      this.hasRoot = named !== undefined;
      this.checkRoot(named ?? this.stateRoot);
      const hashes: ByteString[] = [];
      for (const chunk of this.chunks((done) => progress("hashing chunks", done, this.#count)))
        hashes.push(hashOf(chunk));
      const links = [LAST_LINK];
      for (const hash of hashes.reverse()) links.push(linkOf(hash, links.at(-1)!));
      this.links = links.reverse().map(hexOf);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  checkRoot(expected: Hex): void {
    if (expected !== this.stateRoot)
      throw new DumpError(`the dump has the state root ${this.stateRoot}, not ${expected}: ${PREIMAGES}`);
  }

  *chunks(report?: (lines: number) => void): Generator<string> {
    let chunk: Record<Address, { readonly stateDiff: Record<string, string> }> = {};
    let bytes: number = 0;
    let done: number = 0;
    for (const line of this.#lines) {
      const [, key, address, first = "", second = "", code = ""] = fieldsOf(line);
      if (chunk[address] === undefined) bytes += 2 * address.length;
      const account = (chunk[address] ??= { stateDiff: {} });
      if (key === ACCOUNT) Object.assign(account, { nonce: first, balance: second, code });
      else account.stateDiff[first] = second;
      bytes += 32 + first.length + second.length + code.length;
      if (++done < this.#count && bytes < CHUNK_BYTES) continue;
      yield JSON.stringify(chunk);
      report?.(done);
      [chunk, bytes] = [{}, 0];
    }
  }

  close(): void {
    this.#lines.close();
  }

  get #count(): number {
    return this.counts.accounts + this.counts.slots;
  }

  #read(path: string, progress: Progress): Hex | undefined {
    const file = openSync(path, "r");
    const { counts } = this;
    const json = new JsonReader(file);
    const { size } = fstatSync(file);
    let owner: string = "";
    let supply: bigint = 0n;
    let named: Hex | undefined;
    const add = (fields: Fields): void => {
      this.#lines.add(fields.join(" "));
      progress("reading", json.position, size);
    };
    try {
      readState(json, {
        account({ address, nonce, balance, code, root = NO_ROOT }) {
          owner = digitsOfHash(fromHex(address));
          supply += balance;
          counts.accounts++;
          counts.codeBytesMax = Math.max(counts.codeBytesMax, code.length / 2 - 1);
          add([owner, ACCOUNT, address, quantity(nonce), quantity(balance), code, root]);
        },
        slot(address, slot, value) {
          if (value === 0n) return;
          counts.slots++;
          add([owner, digitsOfHash(fromBigInt(slot)), address, quantity(slot), quantity(value)]);
        },
        root: (root) => void (named = root),
      });
    } finally {
      closeSync(file);
    }
    if (counts.accounts === 0) throw new DumpError(`${path} has no accounts; give a genesis or a dump of a state`);
    if (supply >> 256n > 0n) throw new DumpError("the balances of the dump exceed 256 bits together");
    return named;
  }

  #root(progress: Progress): Hex {
    const accounts = new SortedTrie();
    let storage = new SortedTrie();
    let previous = "";
    let done = 0;
    for (const line of this.#lines) {
      const [owner, key, address, first = "", second = "", code = "", root] = fieldsOf(line);
      if (owner + key === previous)
        throw new DumpError(`the dump has the account ${address} or one of its slots twice`);
      previous = owner + key;
      progress("checking", ++done, this.#count);
      if (key !== ACCOUNT) {
        storage.add(key, encodeRlp(BigInt(second)));
        continue;
      }
      const storageRoot = storage.root();
      if (root !== NO_ROOT && root !== toHex(storageRoot))
        throw new DumpError(`the storage of ${address} does not have the root ${root}: ${PREIMAGES}`);
      accounts.add(owner, encodeRlp([BigInt(first), BigInt(second), storageRoot, keccak(fromHex(code))]));
      storage = new SortedTrie();
    }
    return toHex(accounts.root());
  }
}
