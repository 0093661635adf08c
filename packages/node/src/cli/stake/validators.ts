// Calls the contract `Validators` through JSON-RPC.
import { readFileSync } from "node:fs";
import {
  type AbiValue,
  type Address,
  decodeAbi,
  encodeCall,
  fromHex,
  type Hex,
  hashSignature,
  keccak,
  Signer,
  toHex,
  unlessRefused,
} from "@quorate/evm";
import { readValidators, type StakeReport, VALIDATORS } from "@quorate/ledger/stake";
import { UsageError } from "../exit-code.ts";
import type { Context } from "../io.ts";
import { problemError, Remote, RemoteError, type RemoteOptions } from "../remote.ts";

interface RpcAnswer {
  readonly result?: unknown;
  readonly error?: { readonly code: number; readonly message: string; readonly data?: Hex };
}

interface Receipt {
  readonly transactionHash: Hex;
  readonly failure?: string;
  readonly revertReason?: Hex;
}

/** What to do about the errors that a user of the command line can meet. */
const REMEDIES: Readonly<Record<string, string>> = {
  NotApproved: "the owner of the contract must approve the account first",
  NotCandidate: "the account is no active candidate; see quorate stake list",
  AlreadyCandidate: "the account has a candidate; use quorate stake replace for a new replica",
  StakeTooLow: "bond more; the amount is in wei",
  NameTaken: "choose another name; a candidate that returns keeps its name",
  LockOutOfBounds: "give a --lock within these seconds; a lock never becomes shorter",
  NotBonded: "see quorate stake show",
  ZeroAmount: "there is nothing to move",
  TooManyChanges: "wait until that Unix time",
  KeyUsed: "use a new --dir",
};

export class Validators {
  readonly remote: Remote;
  readonly #readKey: () => string | undefined;
  #signer: Signer | undefined;

  constructor(options: RemoteOptions & { readonly account?: string }, { env }: Context) {
    const { account } = options;
    this.remote = new Remote(options, env);
    this.#readKey = () =>
      account === undefined ? env["QUORATE_ACCOUNT_KEY"] : unlessRefused(() => readFileSync(account, "utf8"));
  }

  get signer(): Signer {
    const digits = /^(?:0x)?([\da-f]{64})$/i.exec(this.#readKey()?.trim() ?? "")?.[1];
    this.#signer ??= unlessRefused(() => new Signer(fromHex(`0x${digits}`)));
    if (this.#signer === undefined)
      throw new UsageError(
        "give a private key of 64 hexadecimal digits, in the file of --account or in QUORATE_ACCOUNT_KEY",
      );
    return this.#signer;
  }

  report(): Promise<StakeReport> {
    return this.#rpc("quorate_getStake");
  }

  async view<Value>(signature: string, returns: string, ...values: readonly AbiValue[]): Promise<Value> {
    const output = await this.#rpc<Hex>("eth_call", { to: VALIDATORS, data: toHex(encodeCall(signature, values)) });
    if (output === "0x") throw new RemoteError("failed", "this ledger has no stake; see docs/stake.md");
    return decodeAbi<Value>(returns, fromHex(output));
  }

  /** `candidate` is a name or an account. Default: the own account. */
  async accountOf(candidate: string | undefined): Promise<Address> {
    if (candidate === undefined) return this.signer.address;
    if (/^0x[\da-f]{40}$/i.test(candidate)) return candidate.toLowerCase() as Address;
    const account = await this.view<Address>("accountOf(string)", "address", candidate);
    if (BigInt(account) === 0n)
      throw new RemoteError("not-found", `there is no candidate ${candidate}; see quorate stake list`);
    return account;
  }

  /** Returns the hash of the transaction. One that the contract would refuse is not sent. */
  async send(signature: string, values: readonly AbiValue[], value = 0n): Promise<Hex> {
    const [{ signer }, { chainId }, data] = [this, await this.report(), encodeCall(signature, values)];
    const call = { from: signer.address, to: VALIDATORS, data: toHex(data), value: `0x${value.toString(16)}` };
    const number = async (method: string, ...parameters: unknown[]) =>
      BigInt(await this.#rpc<Hex>(method, ...parameters));
    // A selection or a later second can make the same call write more.
    const gas = Math.min(2 ** 24, Number(await number("eth_estimateGas", call)) + 200_000);
    const [nonce, price] = [
      await number("eth_getTransactionCount", signer.address, "pending"),
      await number("eth_gasPrice"),
    ];
    const fields = { chainId: BigInt(chainId), nonce, maxFeePerGas: price, maxPriorityFeePerGas: price, gas };
    const raw = signer.signTransaction({ ...fields, to: VALIDATORS, value, data });
    const receipt = await this.#run(raw);
    if (receipt.failure === undefined) return receipt.transactionHash;
    throw refusalOf(receipt.revertReason, `the transaction has failed: ${receipt.failure}`);
  }

  /** A key user writes only through `/v1/commands`. That also works at a candidate without a seat. */
  async #run(raw: Hex): Promise<Receipt> {
    if (!this.remote.signs) return await this.#rpc("eth_sendRawTransactionSync", raw);
    const response = await this.remote.post("/v1/commands", { words: ["ETH.SEND", raw] });
    if (response.status !== 200) throw problemError(response);
    return await this.#rpc("eth_getTransactionReceipt", toHex(keccak(fromHex(raw))));
  }

  async #rpc<Result>(method: string, ...params: readonly unknown[]): Promise<Result> {
    const response = await this.remote.post("/eth", { jsonrpc: "2.0", id: 1, method, params });
    if (response.status === 404)
      throw new RemoteError("failed", `the cluster of ${response.url} has no ledger; see docs/stake.md`);
    if (response.status !== 200) throw problemError(response);
    const { error, result } = response.body as RpcAnswer;
    if (error === undefined) return result as Result;
    if (error.code === 3) throw refusalOf(error.data, error.message);
    const isUnknown = error.code === 4 || error.message.startsWith("INDETERMINATE");
    throw new RemoteError(
      isUnknown ? "indeterminate" : error.code === -32603 ? "unavailable" : "failed",
      error.message,
    );
  }
}

function refusalOf(data: Hex | undefined, otherwise: string): RemoteError {
  for (const { inputs = [], name = "", type } of readValidators().abi) {
    const types = `(${inputs.map((input) => input.type).join(",")})`;
    if (type !== "error" || !data?.startsWith(hashSignature(name + types).slice(0, 10))) continue;
    const values = decodeAbi<AbiValue[]>(types, fromHex(data).subarray(4)).map(
      (value, at) => `${inputs[at]!.name} ${value}`,
    );
    return new RemoteError(
      "failed",
      [`the contract refuses it: ${name}(${values.join(", ")})`, REMEDIES[name] ?? []].flat().join("; "),
    );
  }
  return new RemoteError("failed", otherwise);
}
