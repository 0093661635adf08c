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
  /** The library leaves the code and the storage. */
  override async deleteAccount(address: OracleAddress): Promise<void> {
    await super.deleteAccount(address);
    await this.clearStorage(address);
    this.topCodeStack().delete(address.toString());
  }
}

export class Oracle {
  readonly vm: VM;
  /** Version 10.1 takes all gas if a creation reverts with data that begin with 0xEF. EIP-3541 concerns only deployed code. */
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

  /** Starts with a copy of `source`. */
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

  /** If `from` is given, the signature is ignored. */
  decode(raw: Uint8Array, from?: Address): TypedTransaction {
    const options = { common, freeze: false };
    const transaction = raw[0]! < 0x80 ? createTxFromRLP(raw, options) : createLegacyTxFromRLP(raw, options);
    if (from !== undefined) transaction.getSenderAddress = () => createAddressFromString(from);
    return transaction;
  }

  /** Rejects if the transaction is invalid. */
  run(tx: TypedTransaction): Promise<RunTxResult> {
    return runTx(this.vm, { tx, block });
  }

  /** One sorted line for each account and slot. */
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

/** In the format of `Oracle.dump`. */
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
