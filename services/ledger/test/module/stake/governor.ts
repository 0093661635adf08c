// The contract `Governance` as the owner of a ledger with stake.
import assert from "node:assert/strict";
import { type AbiValue, type Address, encodeCall, type Hex, keccak, toHex } from "@quorate/evm";
import { artifactOf } from "../../../contracts/compile.ts";
import { VALIDATORS } from "../../../src/module/stake/index.ts";
import type { Wallet } from "../../wallet.ts";
import { Contract } from "../contracts/contract.ts";
import type { StakeDriver } from "./driver.ts";

export const QUORUM_PERCENT = 33n;
const DELAY = 1;
const VOTING = 5;
const TIMELOCK = 1;
const PROPOSAL = "address[],uint256[],bytes[]";
const GOVERNANCE = artifactOf("Governance");

export type Call = readonly [to: Address, signature: string, ...values: AbiValue[]];

/**
 * Returns the governance contract through which the token holders own a ledger. Returns undefined as long as the account that the
 * genesis names is still the owner.
 */
export function findGovernor(ledger: StakeDriver): Contract | undefined {
  const owner = ledger.view<Address>("owner()", "address");
  if (owner === ledger.owner.address) return undefined;
  return new Contract(ledger, new Contract(ledger, owner).view<Address>("governor()", "address"));
}

export function installGovernor(ledger: StakeDriver): Contract {
  const values = [VALIDATORS, DELAY, VOTING, TIMELOCK, 0, QUORUM_PERCENT];
  const governor = Contract.deploy(ledger, GOVERNANCE, "(address,uint48,uint32,uint256,uint256,uint256)", ...values);
  const timelock = governor.view<Address>("timelock()", "address");
  assert.equal(ledger.call(ledger.owner, "transferOwnership(address)", [timelock]), "ok");
  return governor;
}

/**
 * A proposal to the ledger's governance contract. The constructor submits it, and advances the time past the moment at which the
 * voting weights are fixed, so that voting is open.
 */
export class Proposal {
  readonly #ledger: StakeDriver;
  readonly #governor: Contract;
  readonly #values: readonly AbiValue[];
  readonly #id: bigint;

  constructor(ledger: StakeDriver, governor: Contract, calls: readonly Call[]) {
    const data = calls.map(([, signature, ...values]) => toHex(encodeCall(signature, values)));
    const fields = [calls.map(([to]) => to), calls.map(() => 0), data];
    const title = `at ${ledger.time}`;
    assert.equal(governor.call(`propose(${PROPOSAL},string)`, [...fields, title]), "ok");
    [this.#ledger, this.#governor, this.#values] = [ledger, governor, [...fields, toHex(keccak(Buffer.from(title)))]];
    this.#id = governor.view(`hashProposal(${PROPOSAL},bytes32)`, "uint256", ...this.#values);
    this.#outlast(DELAY);
  }

  vote(voter: Wallet, isFor: boolean): void {
    const data = toHex(encodeCall("castVote(uint256,uint8)", [this.#id, Number(isFor)]));
    assert.equal(this.#ledger.transact(voter, { to: this.#governor.address, data }).failure, undefined);
  }

  /** The votes against the proposal, followed by the votes for it. */
  get votes(): readonly bigint[] {
    return this.#governor.view("proposalVotes(uint256)", "(uint256,uint256)", this.#id);
  }

  /**
   * Advances time to the end of the governance proposal's voting period, and then past its timelock (the required delay), and
   * executes the proposal. Returns the hash of the executing transaction, or undefined if the proposal is defeated.
   */
  finish(): Hex | undefined {
    this.#outlast(VOTING);
    if (this.#governor.call(`queue(${PROPOSAL},bytes32)`, this.#values) !== "ok") return undefined;
    this.#outlast(TIMELOCK);
    assert.equal(this.#governor.call(`execute(${PROPOSAL},bytes32)`, this.#values), "ok");
    return this.#governor.hash;
  }

  #outlast(seconds: number): void {
    this.#ledger.time += 1000 * (seconds + 1);
  }
}
