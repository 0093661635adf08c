// Two ledgers with a token that crosses between them. Either ledger can be restored. The caller acts as the relayer.
import {
  type AbiValue,
  type Address,
  createdAddress,
  decodeAbi,
  fromHex,
  type Handover,
  type Hex,
  hashCommittee,
  hashSignature,
  keccak,
  type ReceiptProof,
  toHex,
} from "@quorate/evm";
import { fastDigester, MemoryStore, printReply, restoreAsNew } from "@quorate/machine";
import { clusterOf } from "@quorate/test-kit/driver";
import { artifactOf } from "../../../contracts/compile.ts";
import {
  CHECKPOINT,
  certifiedValue,
  committeeValue,
  DELIVER,
  GATEWAY_ARGUMENTS,
  HAND_OVER,
} from "../../../src/bridge/gateway.ts";
import type { Chain } from "../../../src/bridge/index.ts";
import { TRANSFER, type TransferFields } from "../../../src/bridge/reconcile.ts";
import { Wallet } from "../../wallet.ts";
import { StakeDriver, type StakeOptions } from "../stake/driver.ts";
import { OWNER_SECRET } from "../stake/genesis.ts";
import type { Call } from "../stake/governor.ts";
import { Contract } from "./contract.ts";

export const TOKEN = artifactOf(
  "Token",
  `import "@openzeppelin/contracts/token/ERC20/ERC20.sol";
  // It also receives messages, while it is open.
  contract Token is ERC20("Token", "TOK") {
    bool isOpen;
    uint256 public received;
    constructor() { _mint(msg.sender, 1e9); }
    function open() external { isOpen = true; }
    function transfer(address to, uint256 amount) public override returns (bool) {
      return to != address(0xbad) && super.transfer(to, amount);
    }
    // Makes a call in a receipt that is too large for a delivery.
    function pad(address target, bytes calldata data) external {
      (bool isDone,) = target.call(data);
      require(isDone);
      assembly { log0(0x10000, 0x20000) }
    }
    function receiveMessage(bytes32, bytes calldata, bytes calldata) external returns (bytes4) {
      require(isOpen && tx.gasprice == 0);
      received++;
      return msg.sig;
    }
  }`,
);
/** An address to which the test token refuses to pay. */
export const BLOCKED: Address = `0x${"bad".padStart(40, "0")}`;
export const HOME = 1337;
export const AWAY = 1338;
export const OWNER = new Wallet(OWNER_SECRET).address;
export const DAY = 86_400;

/**
 * One of the two ledgers that the bridge connects. Ledger 0 has the vault, the contract that locks the original tokens. Ledger 1
 * has the token contract that mints their bridged equivalents.
 */
export type Side = 0 | 1;
export const SIDES: readonly Side[] = [0, 1];
export const otherThan = (side: Side): Side => (side === 0 ? 1 : 0);

/** Encodes a chain id and an address as an ERC-7930 interoperable address. */
export const addressOn = (chainId: number, address: Address): Hex =>
  `0x0001000002${chainId.toString(16).padStart(4, "0")}14${address.slice(2)}`;

export function chainOf(driver: StakeDriver): Chain {
  return {
    async request(method, ...parameters) {
      if (method === "quorate_getReceiptProof") return driver.prove(parameters[0] as Hex) as never;
      if (method === "quorate_getCertificate") return driver.certify(parameters[0]) as never;
      try {
        return driver.rpc(method, ...parameters);
      } catch (error) {
        throw Object.assign(error as Error, { data: /REVERTED.*(0x[\da-f]*)/.exec(`${error}`)?.[1] });
      }
    },
    async run(raw) {
      const reply = driver.run("ETH.SEND", raw);
      if (reply.kind === "error") throw new Error(printReply(reply));
      return driver.rpc("eth_getTransactionReceipt", toHex(keccak(fromHex(raw))));
    },
  };
}

export const deliver = (
  gateway: Contract,
  sequence: number,
  proof: Omit<ReceiptProof, "handovers" | "transactionPath">,
): string => gateway.call(DELIVER, [sequence, certifiedValue(proof), proof.index, proof.receiptPath]);

const nextAddress = (driver: StakeDriver): Address => createdAddress(OWNER, BigInt(driver.nonceOf(OWNER)));

export function deployEnds(home: StakeDriver, away: StakeDriver, gateways: readonly Address[], limit: number) {
  const token = Contract.deploy(home, TOKEN, "()");
  const types = "address,address,uint256,uint256)";
  const values = [token.address, gateways[0]!, nextAddress(away), limit, DAY];
  const vault = Contract.deploy(home, artifactOf("TokenVault"), `(address,${types}`, ...values);
  const more = ["T", "T", gateways[1]!, vault.address, limit, DAY];
  const bridged = Contract.deploy(away, artifactOf("BridgedToken"), `(string,string,${types}`, ...more);
  token.call("approve(address,uint256)", [vault.address, 1e9]);
  return { token, vault, bridged };
}

export interface Message {
  /**
   * The test cluster whose ledger has sent this bridge message. The test keeps it, so that it can still get a proof of the
   * message after a restore has replaced that cluster by a new one.
   */
  readonly source: StakeDriver;
  readonly hash: Hex;
  readonly sequence: number;
  readonly to: Side;
  readonly gateway: Address;
}

const EVENTS = ["Sent", "Paid", "Refunded"] as const;
export const MESSAGE_SENT = hashSignature("MessageSent(bytes32,bytes,bytes,bytes,uint256,bytes[])");

export interface TokenEvent {
  readonly kind: (typeof EVENTS)[number];
  readonly id: Hex;
  readonly amount: bigint;
}

export interface WorldOptions extends StakeOptions {
  readonly limit?: number;
  readonly gateway?: { readonly bytecode: Hex };
}

export class World {
  readonly ledgers: [StakeDriver, StakeDriver];
  readonly ends: readonly [Address, Address];
  readonly token: Address;
  readonly messages: Message[] = [];
  readonly delivered = new Set<Message>();
  onEvent: (side: Side, event: TokenEvent) => void = () => undefined;
  readonly #options: WorldOptions;
  readonly #lost: StakeDriver["ownerSigned"][] = [new Map(), new Map()];
  #clusters = 0;

  constructor(options: WorldOptions = {}) {
    this.#options = options;
    this.ledgers = [this.#start(0), this.#start(1)];
    const { bridged, token, vault } = deployEnds(...this.ledgers, this.deployGateways(), options.limit ?? 1e6);
    [this.token, this.ends] = [token.address, [vault.address, bridged.address]];
  }

  #start(side: Side, more: StakeOptions = {}): StakeDriver {
    const { gateway: _, limit: __, ...options } = this.#options;
    const cluster = { ...clusterOf(4, 1), id: `c${this.#clusters++}` };
    const settings = { ...options.settings, chainId: [HOME, AWAY][side] };
    return new StakeDriver({ ...options, cluster, settings, ...more });
  }

  /**
   * Takes a backup of one ledger. Returns a function that restores it, which replaces the ledger by a new cluster with the data
   * of the backup.
   */
  backUp(side: Side): () => void {
    const { ownerSigned } = this.ledgers[side];
    const pieces = [...this.ledgers[side].snapshot().pieces];
    return () => {
      const store = new MemoryStore();
      restoreAsNew(store, fastDigester, pieces);
      this.#lost[side] = ownerSigned;
      this.ledgers[side] = this.#start(side, { store, time: this.ledgers[side].time });
    };
  }

  /**
   * Sends again the signed transactions of the ledger's owner that were lost when the ledger was restored from a backup. Anyone
   * who has seen them can do that, because a restored ledger keeps its chain id, and so their signatures stay valid.
   */
  repeatLost(side: Side): void {
    const ledger = this.ledgers[side];
    const lost = this.#lost[side]!;
    for (let nonce = ledger.nonceOf(OWNER); lost.has(nonce); nonce++)
      this.note(side, ledger.submit(lost.get(nonce)!).transactionHash);
  }

  deployGateways(): readonly Address[] {
    const addresses = this.ledgers.map(nextAddress);
    for (const side of SIDES) {
      const own = this.ledgers[side];
      const remote = this.ledgers[otherThan(side)];
      const { chainId, cluster, committee } = remote.term;
      const times = [Math.floor(own.time / 1000), remote.view<bigint>("unbondingSeconds()", "uint32") / 2n];
      const checkpoint = [cluster, chainId, committee.term, hashCommittee({ cluster }, committee), ...times];
      const values = [own.term.cluster, checkpoint, addresses[otherThan(side)]!, BLOCKED];
      Contract.deploy(own, this.#options.gateway ?? artifactOf("Gateway"), GATEWAY_ARGUMENTS, ...values);
    }
    return addresses;
  }

  end(side: Side): Contract {
    return new Contract(this.ledgers[side], this.ends[side]);
  }

  gateway(side: Side): Contract {
    return new Contract(this.ledgers[side], this.end(side).view<Address>("gateway()", "address"));
  }

  get chains(): readonly [Chain, Chain] {
    return [chainOf(this.ledgers[0]), chainOf(this.ledgers[1])];
  }

  balance(side: Side, holder: Address = OWNER): bigint {
    const token = side === 0 ? new Contract(this.ledgers[0], this.token) : this.end(1);
    return token.view("balanceOf(address)", "uint256", holder);
  }

  get locked(): bigint {
    return this.balance(0, this.ends[0]);
  }

  get minted(): bigint {
    return this.end(1).view("totalSupply()");
  }

  cover(amount: bigint | number): void {
    new Contract(this.ledgers[0], this.token).call("transfer(address,uint256)", [this.ends[0], amount]);
  }

  /**
   * Calls the bridge's token contract on this side: the vault or the bridged token. Returns `ok`, or the name of the contract's
   * error.
   */
  call(side: Side, signature: string, ...values: readonly AbiValue[]): string {
    const end = this.end(side);
    const result = end.call(signature, values);
    this.note(side, end.hash);
    return result;
  }

  send(side: Side, amount: number, to: Address = OWNER): string {
    return this.call(side, "crosschainTransfer(bytes,uint256)", addressOn([AWAY, HOME][side]!, to), amount);
  }

  /** Records the bridge messages and the transfer events that a transaction has emitted. */
  note(side: Side, hash: Hex): void {
    const source = this.ledgers[side];
    for (const { address, data, topics } of source.rpc("eth_getTransactionReceipt", hash).logs) {
      const kind = EVENTS.find((each) => topics[0] === hashSignature(`Transfer${each}(bytes32,${TRANSFER})`));
      if (kind !== undefined)
        this.onEvent(side, { kind, id: topics[1], amount: decodeAbi<TransferFields>(TRANSFER, fromHex(data))[4] });
      if (topics[0] !== MESSAGE_SENT) continue;
      const gateway = new Contract(source, address).view<Address>("remoteGateway()", "address");
      this.messages.push({ source, hash, sequence: Number(topics[1]), to: otherThan(side), gateway });
    }
  }

  deliver(message: Message): string {
    const { hash, sequence, source, to } = message;
    const target = this.ledgers[to];
    // After a restore, the address of a lost gateway has no code, or that of another contract.
    if (!target.rpc("eth_getCode", message.gateway).includes(hashSignature(DELIVER).slice(2, 10))) return "no gateway";
    const gateway = new Contract(target, message.gateway);
    const light = new Contract(target, gateway.view<Address>("lightClient()", "address"));
    const [, , term] = light.view<bigint[]>("checkpoint()", CHECKPOINT);
    for (const handover of source.rpc<Handover[]>("quorate_getHandovers", Number(term)))
      light.call(HAND_OVER, [certifiedValue(handover), committeeValue(handover.next)]);
    const result = deliver(gateway, sequence, source.prove(hash));
    this.note(to, gateway.hash);
    if (result === "ok") this.delivered.add(message);
    return result;
  }

  /**
   * Acts as the relayer: tries once to deliver each undelivered message of `messages` from index `first` on, including the
   * messages that these deliveries cause. Returns the errors of the failed deliveries.
   */
  relay(first = 0): readonly string[] {
    const results: string[] = [];
    for (let at = first; at < this.messages.length; at++)
      if (!this.delivered.has(this.messages[at]!)) results.push(this.deliver(this.messages[at]!));
    return results.filter((result) => result !== "ok");
  }

  /** Makes these contract calls on one of the two ledgers, as the owner of that ledger. */
  govern = (side: Side, calls: readonly Call[]): void => {
    for (const [to, signature, ...values] of calls) {
      const contract = new Contract(this.ledgers[side], to);
      contract.call(signature, values);
      this.note(side, contract.hash);
    }
  };

  /**
   * Closes the bridge between the two test ledgers, deploys a new one, and switches the token contract on each ledger to it.
   * Returns the index in `messages` at which the new bridge's messages begin.
   */
  move(): number {
    const first = this.messages.length;
    const gateways = this.deployGateways();
    for (const side of SIDES)
      this.govern(side, [
        [this.gateway(side).address, "close()"],
        [this.ends[side], "moveTo(address)", gateways[side]!],
      ]);
    return first;
  }
}
