// The EVM of EthereumJS, with a state in maps.
import { createBlock } from "@ethereumjs/block";
import { Common, Hardfork, Mainnet } from "@ethereumjs/common";
import { SimpleStateManager } from "@ethereumjs/statemanager";
import { createLegacyTxFromRLP, createTxFromRLP, type TypedTransaction } from "@ethereumjs/tx";
import { createAccount, createAddressFromString, type Address as OracleAddress } from "@ethereumjs/util";
import { createVM, type RunTxResult, runTx, type VM } from "@ethereumjs/vm";
import { type Address, type Block, fromBigInt, toBigInt } from "../../src/index.ts";
import type { MemoryState } from "../memory-state.ts";

type ExecResult = RunTxResult["execResult"];

export const BLOCK: Block = {
  chainId: 1n,
  number: 300,
  timestamp: 1_800_000_000n,
  coinbase: `0x${"c0".repeat(20)}`,
  gasLimit: 2n ** 30n,
  baseFee: 7n,
  prevRandao: 0x1234n,
};

const common = new Common({ chain: Mainnet, hardfork: Hardfork.Osaka });
const { number, timestamp, coinbase, gasLimit, baseFee, prevRandao } = BLOCK;
const header = { number, timestamp, coinbase, gasLimit, baseFeePerGas: baseFee, mixHash: fromBigInt(prevRandao) };
const block = createBlock({ header }, { common, skipConsensusFormatValidation: true });

class OracleState extends SimpleStateManager {
  /** Deletes an account together with its code and storage, which EthereumJS would leave behind. */
  override async deleteAccount(address: OracleAddress): Promise<void> {
    await super.deleteAccount(address);
    await this.clearStorage(address);
    this.topCodeStack().delete(address.toString());
  }
}

export class Oracle {
  readonly vm: VM;
  /**
   * Whether a transaction has hit a known defect of EthereumJS 10.1, so that its result cannot serve as a reference. If a
   * contract creation reverts with data that begin with 0xEF, EthereumJS consumes all gas. That is wrong, because the ban on this
   * byte in EIP-3541 concerns only code that is deployed.
   */
  hasMetDefect = false;
  readonly #state: OracleState;

  constructor(vm: VM, state: OracleState) {
    this.vm = vm;
    this.#state = state;
    const evm = vm.evm as unknown as {
      runInterpreter(message: { isCreate?: boolean }, options: unknown): Promise<ExecResult>;
    };
    const run = evm.runInterpreter.bind(evm);
    evm.runInterpreter = async (message, options) => {
      const result = await run(message, options);
      this.hasMetDefect ||=
        message.isCreate === true && result.exceptionError !== undefined && result.returnValue[0] === 0xef;
      return result;
    };
  }

  /** Creates an EthereumJS VM whose state starts as a copy of `source`. */
  static async open(source: MemoryState): Promise<Oracle> {
    const state = new OracleState({ common });
    for (const [name, { nonce, balance, codeHash }] of source.accounts) {
      const address = createAddressFromString(name);
      await state.putAccount(address, createAccount({ nonce, balance }));
      if (codeHash !== undefined) await state.putCode(address, source.code(codeHash).bytes);
      for (const [key, value] of source.storage.get(name) ?? [])
        await state.putStorage(
          address,
          fromBigInt(BigInt(`0x${key}`)),
          fromBigInt(value, (value.toString(16).length + 1) >> 1),
        );
    }
    const blockchain = {
      getBlock: (at: number) => Promise.resolve({ hash: () => fromBigInt(source.blockHash(at)) }),
      putBlock: () => Promise.resolve(),
      shallowCopy: () => blockchain,
    };
    return new Oracle(await createVM({ common, stateManager: state, blockchain }), state);
  }

  /** Decodes a transaction for EthereumJS. If `from` is given, it is the sender, and the signature is ignored. */
  decode(raw: Uint8Array, from?: Address): TypedTransaction {
    const options = { common, freeze: false };
    const transaction = raw[0]! < 0x80 ? createTxFromRLP(raw, options) : createLegacyTxFromRLP(raw, options);
    if (from !== undefined) transaction.getSenderAddress = () => createAddressFromString(from);
    return transaction;
  }

  /** Runs a transaction in EthereumJS. Rejects if the transaction is invalid. */
  run(tx: TypedTransaction): Promise<RunTxResult> {
    return runTx(this.vm, { tx, block });
  }

  /** Returns the state as sorted lines of text, one for each account and each storage slot. */
  dump(): readonly string[] {
    const accounts = [...this.#state.accountStack.at(-1)!].flatMap(([address, account]) =>
      account === undefined
        ? []
        : `${address} ${account.nonce} ${account.balance} ${account.isContract() ? toBigInt(account.codeHash) : 0}`,
    );
    const slots = [...this.#state.storageStack.at(-1)!].flatMap(([key, value]) =>
      toBigInt(value) === 0n ? [] : `${key} ${toBigInt(value)}`,
    );
    return [...accounts, ...slots].sort();
  }
}

/** Returns a `MemoryState` as lines of text in the format of `Oracle.dump`, so that the two states can be compared. */
export function dump({ accounts, storage }: MemoryState): readonly string[] {
  return [
    ...[...accounts].map(
      ([address, { nonce, balance, codeHash }]) => `${address} ${nonce} ${balance} ${BigInt(codeHash ?? 0)}`,
    ),
    ...[...storage].flatMap(([address, slots]) =>
      [...slots].map(([key, value]) => `${address}_0x${key.padStart(64, "0")} ${value}`),
    ),
  ].sort();
}
