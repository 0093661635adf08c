// A command does not pay again for the analysis of code that a recent transaction has used.
//
// The price must be equal on all replicas, so it cannot depend on their caches. Instead, a record lists the code that counts as
// paid for. The list starts anew when it is full. The EVM still counts the whole price, so the list never decides whether a
// transaction fails, and a trace of an old transaction does not need it.
//
// A replica may have to analyse listed code again, because other code has filled its cache. A command that is undone does that
// without a change of the list. But the list holds only a quarter of the cache, so an attacker pays for three bytes to get one free.
import { CODE_BYTES_PER_STEP, type Code, type Hex } from "@quorate/evm";
import { type ByteString, Unpacker, varint } from "@quorate/machine";
import { Accounts, CACHED_CODE_BYTES } from "./accounts.ts";
import { packHex } from "./encoding.ts";
import { type Ledger, PAID_CODE } from "./ledger.ts";

const BYTES_MAX = CACHED_CODE_BYTES / 4;
const HASHES_MAX = 64;
const HASH_BYTES = 32;
/** The part of its price that listed code saves. The rest pays for finding the code in the cache. */
const SAVED_SHARE = 19 / 20;

interface List {
  /** The total size of the code. */
  readonly bytes: number;
  /** The hashes of the code, without separators. */
  readonly hashes: ByteString;
}

/** The current accounts for one transaction, which also track the steps that listed code saves. */
export class AccountsWithPaidCode extends Accounts {
  readonly #ledger: Ledger;
  /** Undefined until the transaction needs code. */
  #list: List | undefined;
  #hasChanged = false;
  #savedSteps = 0;

  constructor(ledger: Ledger) {
    super(ledger);
    this.#ledger = ledger;
  }

  /** The EVM counts the whole price of the code after each call of this method. */
  override code(hash: Hex): Code {
    const code = super.code(hash);
    const { length } = code.bytes;
    const { bytes, hashes } = (this.#list ??= readList(this.#ledger));
    const packed = packHex(hash);
    if (hashes.indexOf(packed) % HASH_BYTES === 0) {
      this.#savedSteps += Math.floor((SAVED_SHARE * length) / CODE_BYTES_PER_STEP);
      return code;
    }
    const fits = bytes + length <= BYTES_MAX && hashes.length < HASHES_MAX * HASH_BYTES;
    this.#list = fits ? { bytes: bytes + length, hashes: hashes + packed } : { bytes: length, hashes: packed };
    this.#hasChanged = true;
    return code;
  }

  /** Charges the command for steps of the EVM, less those that listed code has saved. */
  charge(steps: number): void {
    const saved = Math.min(steps, this.#savedSteps);
    this.#savedSteps -= saved;
    this.#ledger.charge(steps - saved);
  }

  /** Stores the list. Call it after the transaction has run. */
  saveList(): void {
    if (this.#hasChanged) this.#ledger.set(PAID_CODE, varint(this.#list!.bytes) + this.#list!.hashes);
  }
}

function readList(ledger: Ledger): List {
  const from = new Unpacker(ledger.get(PAID_CODE) || varint(0));
  return { bytes: from.varint(), hashes: from.rest() };
}
