// A machine with stake, whose replicas fulfil their duties in the next commit.
import { toHex as plainHex } from "@quorate/core";
import {
  type AbiValue,
  type Address,
  type Certificate,
  type CertifiedHeader,
  type Committee,
  decodeAbi,
  fromHex,
  type Hex,
  hashSignature,
  type ReceiptProof,
} from "@quorate/evm";
import { printReply } from "@quorate/machine";
import { clusterOf, type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { artifactOf } from "../../../contracts/compile.ts";
import { readSettings } from "../../../src/genesis.ts";
import { createLedgerModule } from "../../../src/module/index.ts";
import type { Duty, RawHeader, StakeReport, TermReport } from "../../../src/module/stake/index.ts";
import type { StakeRule } from "../../../src/module/stake/selection.ts";
import { nativeRecover } from "../../../src/recover.ts";
import { type Fields, type Signed, Wallet, word } from "../../wallet.ts";
import {
  attesterOf,
  callOf,
  certificateValue,
  OWNER_SECRET,
  type Party,
  partyOf,
  REGISTER,
  REPLACE,
  SLASH,
  stakeLedger,
} from "./genesis.ts";

export const PERIOD = 100;
export const UNBONDING = 1000;
export const LONGEST_LOCK = 9000;
export const MEMBERS = 4;

const keyOf = (number: number): Uint8Array => new Uint8Array(32).fill(number);

const ERRORS = new Map(
  (artifactOf("Validators").abi as { type: string; name: string; inputs: { type: string }[] }[])
    .filter(({ type }) => type === "error")
    .map(({ inputs, name }) => [hashSignature(`${name}(${inputs.map(({ type }) => type)})`).slice(0, 10), name]),
);

export interface StakeOptions extends DriveOptions {
  /** The number of tokens that each candidate in the genesis has bonded. The first four candidates are the members. */
  readonly amounts?: readonly (number | bigint)[];
  /** The total number of test accounts, including those that start as candidates. */
  readonly parties?: number;
  readonly funds?: bigint;
  readonly stake?: object;
  readonly settings?: object;
  readonly rule?: StakeRule;
}

export class StakeDriver extends Driver {
  readonly parties: readonly Party[];
  readonly owner = new Wallet(OWNER_SECRET);
  /**
   * The names of the replicas that the test treats as down. They do not send the commands that a running candidate sends by
   * itself, such as its answers during the selection of a committee.
   */
  readonly down = new Set<string>();
  /**
   * The Quorate user as whom the test sends transactions. The commands that replicas send by themselves for the selection of a
   * committee have no user.
   */
  sender = "";
  /** The signed transactions of the account that owns the ledger, by their nonces. */
  readonly ownerSigned = new Map<number, Signed>();
  #keys = 1000;

  constructor({
    amounts = [1000, 900, 800, 700, 600, 500],
    funds,
    parties: count = 8,
    rule,
    settings,
    stake,
    ...options
  }: StakeOptions = {}) {
    const parties = Array.from({ length: count }, (_, at) => partyOf(at, `r${at + 1}`, keyOf(at + 1)));
    const cluster = options.cluster ?? clusterOf(MEMBERS, 1);
    const ledger = stakeLedger({
      members: parties.slice(0, cluster.first.members.length),
      candidates: amounts.map((amount, at) => [parties[at]!, amount]),
      funded: parties.map(({ wallet }) => wallet),
      funds,
      stake: { periodSeconds: PERIOD, unbondingSeconds: UNBONDING, longestLockSeconds: LONGEST_LOCK, ...stake },
      settings,
    });
    super({ ...options, cluster, modules: [createLedgerModule(readSettings(ledger), nativeRecover(), rule)] });
    this.parties = parties;
    this.commit([]);
  }

  party(name: string): Party {
    return this.parties.find((party) => party.name === name)!;
  }

  /** Runs a JSON-RPC method as a query, and returns its result. Throws the text of an error reply. */
  // biome-ignore lint/suspicious/noExplicitAny: JSON
  rpc<Result = any>(method: string, ...parameters: readonly unknown[]): Result {
    const reply = this.query(["ETH.QUERY", method, JSON.stringify(parameters)]);
    if ("kind" in reply && reply.kind === "bulk") return JSON.parse(reply.value);
    throw new Error("kind" in reply ? printReply(reply) : "a deadline has passed");
  }

  get report(): StakeReport {
    return this.rpc("quorate_getStake");
  }

  get term(): TermReport {
    return this.rpc("quorate_getTerm");
  }

  get members(): readonly string[] {
    return this.machine.membership.members.map(({ name }) => name).sort();
  }

  get observers(): readonly string[] {
    return this.machine.membership.observers.flatMap(({ name, removedAt }) => (removedAt === 0 ? name : [])).sort();
  }

  balance(address: string): bigint {
    return BigInt(this.rpc("eth_getBalance", address));
  }

  view<Value>(signature: string, returns: string, ...values: readonly AbiValue[]): Value {
    return decodeAbi<Value>(returns, fromHex(this.rpc("eth_call", callOf(signature, values))));
  }

  as<Result>(user: string, author: number, act: () => Result): Result {
    const before = { author: this.author, user: this.user };
    Object.assign(this, { author, user });
    const result = act();
    Object.assign(this, before);
    return result;
  }

  /** Signs and applies a transaction of this wallet, and returns its receipt. Throws the text of an error reply. */
  transact(wallet: Wallet, fields: Fields) {
    const nonce = this.nonceOf(wallet.address);
    const signed = wallet.sign({ chainId: Number(this.rpc("eth_chainId")), ...fields, nonce });
    if (wallet === this.owner) this.ownerSigned.set(nonce, signed);
    return this.submit(signed);
  }

  nonceOf(address: Address): number {
    return Number(this.rpc("eth_getTransactionCount", address));
  }

  submit({ hash, raw }: Signed) {
    const reply = this.as(this.sender, this.author, () => this.run("ETH.SEND", raw));
    if (reply.kind === "error") throw new Error(reply.text);
    return this.rpc("eth_getTransactionReceipt", hash);
  }

  /** Calls the staking contract in a transaction of this wallet. Returns `ok`, or the name of the contract's error. */
  call(wallet: Wallet, signature: string, values: readonly AbiValue[] = [], value: bigint | number = 0): string {
    const { failure, revertReason = "" } = this.transact(wallet, callOf(signature, values, value));
    return failure === undefined ? "ok" : (ERRORS.get(revertReason.slice(0, 10)) ?? `${failure} ${revertReason}`);
  }

  /**
   * Registers a test account as a candidate, with new keys for its replica and `amount` tokens of stake. Without an amount, it
   * only replaces the keys of an existing candidate.
   */
  enter(party: Party, amount?: number, { lock = 0, commission = 0 } = {}): string {
    const number = ++this.#keys;
    const key = `0x${number.toString(16).padStart(64, "e")}` as const;
    const attester = attesterOf(number);
    const keys = [[key, attester.address, "host:9001"], attester.provePossession(this.term, party.wallet.address, key)];
    const result =
      amount === undefined
        ? this.call(party.wallet, REPLACE, keys)
        : this.call(party.wallet, REGISTER, [party.name, ...keys, lock, commission], amount);
    if (result !== "ok") return result;
    this.#old.set(party.key, party.attester);
    Object.assign(party, { key, attester });
    return result;
  }

  readonly #old = new Map<string, Party["attester"]>();

  #attesterWith(publicKey: Uint8Array): Party["attester"] {
    const key = `0x${plainHex(publicKey)}`;
    return this.parties.find((party) => party.key === key)?.attester ?? this.#old.get(key)!;
  }

  /**
   * Returns the commands that the running replicas would now send by themselves to advance the selection of the next committee:
   * answers that show they are alive (`ETH.READY`), and signatures (`ETH.ATTEST`).
   */
  duties(): string[][] {
    const { members, observers } = this.machine.membership;
    const running = [...members, ...observers].filter(({ name }) => !this.down.has(name));
    return running.flatMap(({ number, publicKey }) => {
      const duty = this.rpc<Duty | null>("quorate_getDuty", number);
      const responder = { number, directory: `${number}`.padStart(32, "d"), sign: () => plainHex(publicKey).repeat(2) };
      return duty === null ? [] : [[...this.#attesterWith(publicKey).fulfil(duty, responder)]];
    });
  }

  /**
   * Commits the commands that the running replicas would send by themselves during the selection of a committee, again and again
   * until they have nothing more to send.
   */
  settle(): void {
    for (let duties = this.duties(); duties.length > 0; duties = this.duties()) this.commit(duties);
  }

  /** Advances the time to the next deadline, and applies an empty commit. */
  tick(): void {
    this.time = Math.max(this.time, this.nextDeadline!);
    this.commit([]);
  }

  openRollCall(): void {
    while (this.term.stage === "waiting") this.tick();
  }

  /** Runs the next selection of the committee to its end. */
  select(): void {
    this.openRollCall();
    for (this.settle(); this.term.stage !== "waiting"; this.settle()) this.tick();
  }

  /**
   * Returns the header of a block with a certificate that all members have signed. `changes` overrides fields of the certificate.
   */
  certify(block: unknown, changes: Partial<Certificate> = {}): CertifiedHeader {
    const report = this.term;
    const { header, ...found } = this.rpc<RawHeader>("quorate_getRawHeader", block);
    const { blockHash, committee, number } = { ...found, committee: report.committee, ...changes };
    const signatures = this.machine.membership.members.map(({ publicKey }) =>
      this.#attesterWith(publicKey).attest(report, { term: committee.term, number, blockHash }),
    );
    return { header, certificate: { committee, number, blockHash, signatures, ...changes } };
  }

  /**
   * Returns a certificate for a ledger block that does not exist, as evidence with which a test can slash its signers.
   * `attesters` are the keys that sign it; those that are not in `committee` are ignored.
   */
  forge(attesters: readonly Party["attester"][], number = 1, committee: Committee = this.term.committee): Certificate {
    const report = this.term;
    const block = { number, blockHash: word(0xbad) };
    const signatures = committee.attesters.map(
      (member) =>
        attesters.find(({ address }) => address === member)?.attest(report, { ...block, term: committee.term }) ?? "0x",
    );
    return { committee, ...block, signatures };
  }

  slash(forged: Certificate, truth: CertifiedHeader = this.certify(1)): string {
    return this.call(this.owner, SLASH, [certificateValue(forged), certificateValue(truth.certificate)]);
  }

  prove(hash: Hex, fromTerm = 0): ReceiptProof {
    const { number, blockHash: _, ...path } = this.rpc("quorate_getReceiptPath", hash);
    return { ...path, ...this.certify(number), handovers: this.rpc("quorate_getHandovers", fromTerm) };
  }

  position(candidate: Address, holder: Address) {
    const returns = "(uint256,uint256,uint256,uint256)";
    const [amount, lock, weight, fees] = this.view<bigint[]>("positionOf(address,address)", returns, candidate, holder);
    return { amount: amount!, lock: lock!, weight: weight!, fees: fees! };
  }
}
