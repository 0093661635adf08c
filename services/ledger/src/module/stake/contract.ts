// Calls of the contract `Validators`. A call that changes the state is a transaction without a signature, from an address without a
// key. So it has a receipt, and its events and changes are in a block like all others.
import { invariant } from "@quorate/core";
import {
  type AbiValue,
  type Address,
  type Block,
  decodeAbi,
  type Executed,
  encodeCall,
  encodeTransaction,
  execute,
  type Hex,
  TRANSACTION_GAS_MAX,
  type Transaction,
  toHex,
} from "@quorate/evm";
import { byteString } from "@quorate/machine";
import { Accounts } from "../accounts.ts";
import { readHead } from "../blocks.ts";
import { hashOf } from "../encoding.ts";
import { blockAfter } from "../header.ts";
import type { Ledger } from "../ledger.ts";
import { executeOptions, record } from "../send.ts";
import { PARAMETERS_TYPE } from "./changes.ts";
import type { Basis, Candidate, Parameters } from "./records.ts";
import { VALIDATORS } from "./settings.ts";

const SYSTEM: Address = "0xfffffffffffffffffffffffffffffffffffffffe";
export const REPLICA_TYPE = "(bytes32,address,string)";
const CANDIDATE_TYPE = `(string,${REPLICA_TYPE},bool,uint256,(uint128,uint16,bool,bool,uint48,uint48))`;

/** Returns the block that the current commit is building. */
const openBlock = (ledger: Ledger): Block =>
  blockAfter(readHead(ledger), ledger.context.now, ledger.definition.settings);

export class Contract {
  readonly #ledger: Ledger;
  readonly #accounts: Accounts;
  readonly #address: Address;
  readonly #block: Block;

  constructor(ledger: Ledger, accounts: Accounts = new Accounts(ledger), address: Address = VALIDATORS) {
    this.#ledger = ledger;
    this.#accounts = accounts;
    this.#address = address;
    this.#block = openBlock(ledger);
  }

  /**
   * Calls a function of the contract, and returns the result without applying its changes. The caller is the system address, a
   * reserved address that has no private key.
   */
  run(
    signature: string,
    values: readonly AbiValue[],
    gas: number = TRANSACTION_GAS_MAX,
  ): Executed & { readonly transaction: Transaction } {
    const transaction = {
      ...{ chainId: this.#block.chainId, nonce: this.#accounts.nonce(SYSTEM), gas },
      ...{ maxPriorityFeePerGas: 0n, maxFeePerGas: 0n, value: 0n, accessList: [], authorizations: [] },
      to: this.#address,
      data: encodeCall(signature, values),
    };
    const options = { ...executeOptions(this.#ledger), isSimulation: true };
    const result = execute(transaction, SYSTEM, this.#block, this.#accounts, options);
    invariant(result.kind === "executed", () => `the call of ${signature} is invalid`);
    return { ...result, transaction };
  }

  view<Value>(signature: string, returns: string, ...values: readonly AbiValue[]): Value {
    return decodeAbi<Value>(returns, this.#succeed(signature, values).output);
  }

  transact(signature: string, ...values: readonly AbiValue[]): void {
    const { transaction, ...result } = this.#succeed(signature, values);
    const raw = byteString(encodeTransaction(transaction));
    record(this.#ledger, readHead(this.#ledger), { raw, hash: hashOf(raw), from: SYSTEM, transaction }, result);
  }

  /** Runs a call and asserts that it succeeds. Use it only for calls that cannot fail in any state of the contract. */
  #succeed(signature: string, values: readonly AbiValue[]): ReturnType<Contract["run"]> {
    const result = this.run(signature, values);
    invariant(result.status === "success", () => `${signature} has failed: ${result.status} ${toHex(result.output)}`);
    return result;
  }

  parameters(): Parameters {
    const [seats, isLottery, requiresApproval, restrictsSenders, restrictsDeployers, level, period, price, minStake] =
      this.view<[bigint, boolean, boolean, boolean, boolean, ...bigint[]]>("parameters()", PARAMETERS_TYPE);
    return {
      ...{ seats: Number(seats), isLottery, requiresApproval, restrictsSenders, restrictsDeployers },
      ...{ level: Number(level), periodSeconds: Number(period), minGasPrice: `${price}`, minStake: `${minStake}` },
    };
  }

  candidate(account: Address): { readonly candidate: Candidate; readonly pool: Pool } {
    type Returned = [string, [Hex, Address, string], boolean, bigint, [bigint, bigint, boolean]];
    const [name, [key, attester, address], isActive, weight, [bonded, commission, isSlashed]] = this.view<Returned>(
      "candidateOf(address)",
      CANDIDATE_TYPE,
      account,
    );
    return {
      candidate: { account, name, key, attester, address, isActive, isSlashed },
      pool: { bonded, weight, commission: Number(commission) },
    };
  }

  basis(): Basis {
    return { weightsAt: Number(this.#block.timestamp), revision: Number(this.view("revision()", "uint48")) };
  }

  /**
   * Returns the weights of the active candidates, by account. The staking contract computes a candidate's weight from its bonded
   * tokens, and the seats are assigned by weight.
   */
  weights(): ReadonlyMap<Address, bigint> {
    const [accounts, weights] = this.view<[Address[], bigint[]]>("weights()", "(address[],uint256[])");
    return new Map(accounts.map((account, at) => [account, weights[at]!]));
  }
}

export interface Pool {
  readonly bonded: bigint;
  readonly weight: bigint;
  readonly commission: number;
}
