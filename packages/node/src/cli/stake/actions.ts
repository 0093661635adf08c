// The actions of `quorate stake`.
import type { KeyObject } from "node:crypto";
import { join } from "node:path";
import type { EpochsReport, MembersReport } from "@quorate/client/api";
import { type AbiValue, type Address, fromHex, type Hex, keccak, toHex } from "@quorate/evm";
import { Attester, REPLICA_TYPE } from "@quorate/ledger/stake";
import { publicKeyOf, secretOf } from "@quorate/replica";
import { hashOfCertificates, type JoinToken, parseAddress } from "@quorate/server";
import { loadConfig } from "../../config/load-config.ts";
import { CONFIG_FILE } from "../../config/new-cluster.ts";
import { readReplicaFiles } from "../../config/replica-files.ts";
import { UsageError } from "../base/exit-code.ts";
import { type Context, commandName } from "../base/io.ts";
import { bodyOf, RemoteError, type RemoteOptions } from "../base/remote.ts";
import { columns, printTime } from "../base/text.ts";
import { type JoinRequest, joinCluster } from "../join/join-cluster.ts";
import { ether, printStake } from "./print.ts";
import { Validators } from "./validators.ts";

export interface Options extends RemoteOptions {
  readonly json?: true;
  readonly account?: string;
  readonly force?: true;
  readonly lock?: number;
  readonly commission?: number;
}

export interface Result {
  readonly json: object;
  readonly lines: readonly string[];
}

type NewReplica = Omit<JoinRequest, "register" | "token">;
/**
 * A function that sends a replica's keys and address to the `Validators` contract, with the proof that the replica has the
 * private key (`possession`). It returns the hash of the transaction.
 */
type SendReplica = (replica: AbiValue, possession: Hex) => Promise<Hex>;

const sent = (transaction: Hex, line: string): Result => ({ json: { transaction }, lines: [line] });

export class StakeActions {
  readonly #options: Options;
  readonly #context: Context;
  readonly #contract: Validators;

  constructor(options: Options, context: Context) {
    this.#options = options;
    this.#context = context;
    this.#contract = new Validators(options, context);
  }

  async list(): Promise<Result> {
    const report = await this.#contract.report();
    return { json: report, lines: printStake(report) };
  }

  async show(given: string | undefined): Promise<Result> {
    const holder = await this.#contract.accountOf(given);
    const { candidates } = await this.#contract.report();
    const [pools] = await this.#contract.view<[Address[]]>("poolsOf(address)", "(address[])", holder);
    const nameOf = (account: Address): string =>
      candidates.find((each) => each.account === account)?.name ?? `${account} (has left)`;
    const positions = [];
    for (const candidate of pools) {
      const [amount, lockSeconds, weight, fees] = await this.#position(candidate, holder);
      if (amount > 0n || fees > 0n)
        positions.push({
          candidate,
          amount: `${amount}`,
          lockSeconds: Number(lockSeconds),
          weight: `${weight}`,
          fees: `${fees}`,
        });
    }
    const withdrawals = await this.#withdrawals(holder);
    const bonded = positions.map((each) => [
      nameOf(each.candidate),
      ether(each.amount),
      `${each.lockSeconds} s`,
      ether(each.weight),
      ether(each.fees),
    ]);
    const unbonding = withdrawals.map(({ amount, candidate, releasedAt }) => [
      nameOf(candidate),
      ether(amount),
      releasedAt === 0 ? "after the next selection and the unbonding time" : printTime(1000 * releasedAt),
    ]);
    const lines = [
      ...columns([["candidate", "bonded", "lock", "weight", "fees"], ...bonded]),
      ...(unbonding.length === 0 ? [] : ["", ...columns([["candidate", "unbonding", "released"], ...unbonding])]),
    ];
    return { json: { holder, positions, withdrawals }, lines };
  }

  async bond(amount: bigint, given: string | undefined): Promise<Result> {
    const contract = this.#contract;
    const candidate = await contract.accountOf(given);
    const values = [candidate, await this.#lockFor(candidate)];
    const hash = await (amount === 0n
      ? contract.send("lock(address,uint32)", values)
      : contract.send("delegate(address,uint32)", values, amount));
    const [bonded, , weight] = await this.#position(candidate, contract.signer.address);
    return sent(
      hash,
      `${ether(bonded)} ether are bonded, with the weight ${ether(weight)}. It counts from the next selection on.`,
    );
  }

  async unbond(amount: bigint, given: string | undefined): Promise<Result> {
    const hash = await this.#contract.send("unbond(address,uint128)", [await this.#contract.accountOf(given), amount]);
    return sent(hash, `${ether(amount)} ether are unbonding. quorate stake show tells when you can withdraw them.`);
  }

  async withdraw(): Promise<Result> {
    const contract = this.#contract;
    const now = await contract.view<bigint>("clock()", "uint48");
    const released = (await this.#withdrawals(contract.signer.address)).filter(
      ({ releasedAt }) => releasedAt > 0 && releasedAt <= now,
    );
    if (released.length === 0) throw new RemoteError("failed", "no tokens are released yet; see quorate stake show");
    const transactions = [];
    for (const { id } of released) transactions.push(await contract.send("withdraw(uint256)", [id]));
    const sum = released.reduce((total, { amount }) => total + BigInt(amount), 0n);
    return { json: { transactions }, lines: [`${ether(sum)} ether are withdrawn.`] };
  }

  async claim(given: string | undefined): Promise<Result> {
    const candidate = await this.#contract.accountOf(given);
    const [, , , fees] = await this.#position(candidate, this.#contract.signer.address);
    return sent(await this.#contract.send("claim(address)", [candidate]), `${ether(fees)} ether of fees are claimed.`);
  }

  async setAddress(address: string): Promise<Result> {
    return sent(await this.#contract.send("setPeerAddress(string)", [address]), `The address is ${address}.`);
  }

  async register(name: string, amount: bigint, replica: NewReplica): Promise<Result> {
    const terms = [await this.#lockFor(this.#contract.signer.address), this.#options.commission ?? 0];
    return await this.#join(name, replica, (keys, possession) =>
      this.#contract.send(
        `register(string,${REPLICA_TYPE},bytes,uint32,uint16)`,
        [name, keys, possession, ...terms],
        amount,
      ),
    );
  }

  async replace(replica: NewReplica): Promise<Result> {
    const name = await this.#ownName();
    const { members } = bodyOf<MembersReport>(await this.#contract.remote.get("/v1/members"));
    const failed = members.find((member) => member.name !== name && member.state !== "up");
    if (failed !== undefined && members.some((member) => member.name === name) && !this.#options.force) {
      const risk = `${failed.name} is not up, and the new replica counts as failed until it has caught up, so the cluster may stop`;
      throw new RemoteError("needs-force", `${risk}. Nothing has changed. If it is intended, repeat it with --force`);
    }
    return await this.#join(name, replica, this.#sendReplacement);
  }

  async adopt(file: string, address: string): Promise<Result> {
    const loaded = await loadConfig({ file, env: this.#context.env, flags: new Map(), directory: process.cwd() });
    const name = await this.#ownName();
    if (name !== loaded.config.member)
      throw new UsageError(`the candidate of this account is ${name}, not ${loaded.config.member}`);
    await this.#enter((await readReplicaFiles(loaded)).privateKey, address, this.#sendReplacement);
    return { json: { name }, lines: [`The member ${name} belongs to its candidate.`] };
  }

  readonly #sendReplacement: SendReplica = (keys, possession) =>
    this.#contract.send(`replaceReplica(${REPLICA_TYPE},bytes)`, [keys, possession]);

  async #join(name: string, replica: NewReplica, send: SendReplica): Promise<Result> {
    const register = (privateKey: KeyObject, address: string) => this.#enter(privateKey, address, send);
    await joinCluster({ ...replica, token: await this.#token(name), register }, this.#context);
    const config = join(replica.directory, CONFIG_FILE);
    const lines = [
      `${name} is a candidate with this replica. Start it:`,
      `  ${commandName(this.#context.env)} start --config ${config}`,
    ];
    return { json: { name, config }, lines };
  }

  /**
   * Registers a replica's keys and address with the staking contract `Validators`, by calling `send`. Does nothing if the account
   * that signs the transactions is already a candidate with this replica's key.
   */
  async #enter(privateKey: KeyObject, address: string, send: SendReplica): Promise<void> {
    const report = await this.#contract.report();
    const account = this.#contract.signer.address;
    const key = toHex(publicKeyOf(privateKey));
    const attester = new Attester(secretOf(privateKey));
    if (report.candidates.some((each) => each.account === account && each.key === key)) return;
    await send([key, attester.address, address], attester.provePossession(report, account, key));
  }

  /**
   * Builds the join token (the data with which a new replica finds and verifies the cluster) for a candidate's replica, which
   * joins without an invitation. The data come from the replica to which this command is connected.
   *
   * The token's `seed` field is a secret in an invitation. Here it only marks the new replica's folder as belonging to this join,
   * so it is derived from the candidate's public address.
   */
  async #token(name: string): Promise<JoinToken> {
    const { remote, signer } = this.#contract;
    const { cluster } = await this.#contract.report();
    const { members } = bodyOf<MembersReport>(await remote.get("/v1/members"));
    const certificates: Uint8Array[] = [];
    for (
      let page: EpochsReport | undefined;
      page === undefined || (page.epochs.length > 0 && certificates.length < page.epoch);
    ) {
      page = bodyOf<EpochsReport>(await remote.get(`/v1/epochs?from=${certificates.length}`));
      certificates.push(...page.epochs.map((end) => Buffer.from(end, "base64")));
    }
    const asked = members.toSorted((a, b) => Number(a.state !== "up") - Number(b.state !== "up"));
    const addresses = asked.flatMap(({ address }) => parseAddress(address ?? "") ?? []);
    const chain = {
      genesisHash: fromHex(cluster),
      epoch: certificates.length,
      certificatesHash: hashOfCertificates(certificates),
    };
    return { ...chain, seed: keccak(fromHex(signer.address)), name, addresses };
  }

  async #ownName(): Promise<string> {
    const { address } = this.#contract.signer;
    const own = (await this.#contract.report()).candidates.find(({ account }) => account === address);
    if (own === undefined)
      throw new RemoteError("not-found", `${address} has no candidate; use quorate stake register`);
    return own.name;
  }

  async #lockFor(candidate: Address): Promise<AbiValue> {
    const [amount, lockSeconds] = await this.#position(candidate, this.#contract.signer.address);
    return this.#options.lock ?? (amount > 0n ? lockSeconds : 0);
  }

  #position(
    candidate: Address,
    holder: Address,
  ): Promise<[amount: bigint, lock: bigint, weight: bigint, fees: bigint]> {
    return this.#contract.view("positionOf(address,address)", "(uint256,uint256,uint256,uint256)", candidate, holder);
  }

  async #withdrawals(holder: Address) {
    const count = await this.#contract.view<bigint>("withdrawalCount(address)", "uint256", holder);
    const open: { id: number; candidate: Address; amount: string; releasedAt: number }[] = [];
    for (let id = 0; id < count; id++) {
      const [candidate, amount, releasedAt] = await this.#contract.view<[Address, bigint, bigint]>(
        "withdrawalOf(address,uint256)",
        "(address,uint256,uint256)",
        holder,
        id,
      );
      if (amount > 0n) open.push({ id, candidate, amount: `${amount}`, releasedAt: Number(releasedAt) });
    }
    return open;
  }
}
