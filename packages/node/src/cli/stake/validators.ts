// Calls the contract `Validators` through JSON-RPC.
import {
  type AbiValue,
  type Address,
  decodeAbi,
  encodeCall,
  fromHex,
  type Hex,
  type Signer,
  toHex,
} from "@quorate/evm";
import { errorIn, readArtifact, type StakeReport, VALIDATORS } from "@quorate/ledger/stake";
import type { Context } from "../base/io.ts";
import { ledgerOf, RevertError, readSigner } from "../base/ledger-remote.ts";
import { Remote, RemoteError, type RemoteOptions } from "../base/remote.ts";
import { printLock } from "./lock.ts";

/** The advice that the command line prints for an error of the staking contract, by the name of the error. */
const REMEDIES: Readonly<Record<string, string>> = {
  NotApproved: "the owner of the contract must approve the account first",
  NotCandidate: "the account is not an active candidate; see quorate stake list",
  AlreadyCandidate: "the account has a candidate; use quorate stake replace for a new replica",
  StakeTooLow: "bond more; the amount is in wei",
  NameTaken: "choose another name; a candidate that returns keeps its name",
  NotBonded: "see quorate stake show",
  ZeroAmount: "there is nothing to move",
  TooManyChanges: "wait until that Unix time",
  KeyUsed: "use a new --dir",
};

export class Validators {
  readonly remote: Remote;
  readonly #readSigner: () => Signer;
  #signer: Signer | undefined;

  constructor(options: RemoteOptions & { readonly account?: string }, { env }: Context) {
    this.remote = new Remote(options, env);
    this.#readSigner = () => readSigner(options.account, env);
  }

  get signer(): Signer {
    return (this.#signer ??= this.#readSigner());
  }

  report(): Promise<StakeReport> {
    return this.#rpc("quorate_getStake");
  }

  async view<Value>(signature: string, returns: string, ...values: readonly AbiValue[]): Promise<Value> {
    const output = await this.#rpc<Hex>("eth_call", { to: VALIDATORS, data: toHex(encodeCall(signature, values)) });
    if (output === "0x") throw new RemoteError("failed", "this ledger has no stake; see docs/stake.md");
    return decodeAbi<Value>(returns, fromHex(output));
  }

  /** Returns the account of a candidate, which is given as a name or as an account. The default is the signer's own account. */
  async accountOf(candidate: string | undefined): Promise<Address> {
    if (candidate === undefined) return this.signer.address;
    if (/^0x[\da-f]{40}$/i.test(candidate)) return candidate.toLowerCase() as Address;
    const account = await this.view<Address>("accountOf(string)", "address", candidate);
    if (BigInt(account) === 0n)
      throw new RemoteError("not-found", `there is no candidate ${candidate}; see quorate stake list`);
    return account;
  }

  /**
   * Calls the function with this Solidity `signature` of the validators contract in a transaction, and returns the transaction's
   * hash. If a trial run shows that the contract would refuse the call, the method throws without sending the transaction.
   */
  async send(signature: string, values: readonly AbiValue[], value = 0n): Promise<Hex> {
    const { signer } = this;
    const { chainId } = await this.report();
    const data = encodeCall(signature, values);
    const call = { from: signer.address, to: VALIDATORS, data: toHex(data), value: `0x${value.toString(16)}` };
    const number = async (method: string, ...parameters: unknown[]) =>
      BigInt(await this.#rpc<Hex>(method, ...parameters));
    // Add a reserve of gas, because after a selection or in a later second, the same call can write more.
    const gas = Math.min(2 ** 24, Number(await number("eth_estimateGas", call)) + 200_000);
    const nonce = await number("eth_getTransactionCount", signer.address, "pending");
    const price = await number("eth_gasPrice");
    const fields = { chainId: BigInt(chainId), nonce, maxFeePerGas: price, maxPriorityFeePerGas: price, gas };
    const raw = signer.signTransaction({ ...fields, to: VALIDATORS, value, data });
    const receipt = await ledgerOf(this.remote).run(raw);
    if (receipt.failure === undefined) return receipt.transactionHash;
    throw refusalOf(receipt.revertReason, `the transaction has failed: ${receipt.failure}`);
  }

  async #rpc<Result>(method: string, ...params: readonly unknown[]): Promise<Result> {
    try {
      return await ledgerOf(this.remote).request<Result>(method, ...params);
    } catch (error) {
      throw error instanceof RevertError ? refusalOf(error.data, error.message) : error;
    }
  }
}

function refusalOf(data: Hex | undefined, otherwise: string): RemoteError {
  const error = errorIn(readArtifact("Validators").abi, data);
  if (error === undefined) return new RemoteError("failed", otherwise);
  if (error.name === "LockOutOfBounds") {
    const [least, most] = error.values.map((seconds) => printLock(Number(seconds)));
    return new RemoteError("failed", `give a --lock from ${least} to ${most}; a lock never becomes shorter`);
  }
  return new RemoteError(
    "failed",
    [`the contract refuses it: ${error.text}`, REMEDIES[error.name] ?? []].flat().join("; "),
  );
}
