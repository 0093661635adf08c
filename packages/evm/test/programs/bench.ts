// `npm run bench -- evm`: the CPU time of transactions here and in EthereumJS, and the time of a step in the slowest programs.
import { createRequire } from "node:module";
import { RLP } from "@ethereumjs/rlp";
import { type Abi, encodeDeployData, encodeFunctionData, maxUint256 } from "viem";
import { toAddress } from "../../src/bytes.ts";
import {
  type Address,
  createdAddress,
  decodeTransaction,
  type Executed,
  execute,
  fromBigInt,
  fromHex,
  type Hex,
  type SignedTransaction,
  TRANSACTION_GAS_MAX,
} from "../../src/index.ts";
import { Chance } from "../chance.ts";
import { MemoryState } from "../memory-state.ts";
import { PRECOMPILE_INPUTS } from "../precompile-inputs.ts";
import { BLOCK, Oracle } from "./oracle.ts";

const USER = toAddress(0xa11cen);
const OTHER = toAddress(0xb0bn);
const PLENTY = 10n ** 24n;
const ROUNDS = 5;

interface Call {
  readonly to: string;
  readonly data: string;
  readonly value?: number;
}

const encode = (nonce: bigint, { to, data, value = 0 }: Call): Uint8Array =>
  RLP.encode([nonce, BLOCK.baseFee, TRANSACTION_GAS_MAX, to, value, data, 37, 1, 1]);

function cpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

class Chain {
  readonly state = new MemoryState();

  constructor() {
    this.state.put(USER, { balance: PLENTY });
  }

  get nonce(): bigint {
    return this.state.account(USER)!.nonce;
  }

  apply(transaction: SignedTransaction): void {
    const result = execute(transaction, USER, BLOCK, this.state);
    if (result.kind === "invalid" || result.status !== "success") throw new Error("a transaction failed");
    this.state.apply(result.changes);
  }

  send(call: Call): void {
    this.apply(decodeTransaction(encode(this.nonce, call)) as SignedTransaction);
  }

  deploy(artifact: string, ...args: unknown[]) {
    const { abi, bytecode }: { abi: Abi; bytecode: string } = createRequire(import.meta.url)(
      `@uniswap/${artifact}.json`,
    );
    const address = createdAddress(USER, this.nonce);
    this.send({ to: "0x", data: encodeDeployData({ abi, args, bytecode: bytecode.replace(/^(0x)?/, "0x") as Hex }) });
    const call = (functionName: string, ...args: unknown[]): Call => ({
      to: address,
      data: encodeFunctionData({ abi, functionName, args }),
    });
    return { address, call };
  }
}

/** Deploys two tokens, and a pool for them in both versions of Uniswap. Returns the calls to measure. */
function setUp(chain: Chain): Readonly<Record<string, Call>> {
  const tokens = [0, 1].map(() => chain.deploy("v2-core/build/ERC20", 100n * PLENTY));
  const [a, b] = tokens.map(({ address }) => address).sort() as [Address, Address];
  const factory2 = chain.deploy("v2-core/build/UniswapV2Factory", USER);
  const router2 = chain.deploy("v2-periphery/build/UniswapV2Router02", factory2.address, OTHER);
  const v3 = (name: string) => `v3-periphery/artifacts/contracts/${name}.sol/${name}`;
  const factory3 = chain.deploy("v3-core/artifacts/contracts/UniswapV3Factory.sol/UniswapV3Factory");
  const router3 = chain.deploy(v3("SwapRouter"), factory3.address, OTHER);
  const positions = chain.deploy(v3("NonfungiblePositionManager"), factory3.address, OTHER, OTHER);
  for (const token of tokens)
    for (const { address } of [router2, router3, positions]) chain.send(token.call("approve", address, maxUint256));
  chain.send(router2.call("addLiquidity", a, b, PLENTY, PLENTY, 0, 0, USER, maxUint256));
  chain.send(positions.call("createAndInitializePoolIfNecessary", a, b, 3000, 2n ** 96n));
  chain.send(positions.call("mint", [a, b, 3000, -6000, 6000, PLENTY, PLENTY, 0, 0, USER, maxUint256]));
  return {
    "transfer of ether": { to: OTHER, data: "0x", value: 1 },
    "transfer of an ERC-20 token": tokens[0]!.call("transfer", OTHER, 1),
    "swap in Uniswap v2": router2.call("swapExactTokensForTokens", 10n ** 18n, 0, [a, b], USER, maxUint256),
    "swap in Uniswap v3": router3.call("exactInputSingle", [a, b, 3000, USER, maxUint256, 10n ** 18n, 0, 0]),
  };
}

/**
 * Measures the CPU time of transactions in this EVM and in EthereumJS, excluding decoding and signature checks. Each transaction
 * is measured several times in each EVM, and the shortest time counts.
 */
export async function benchExecution(): Promise<readonly object[]> {
  const chain = new Chain();
  const rows = [];
  for (const [name, call] of Object.entries(setUp(chain))) {
    let own = Number.POSITIVE_INFINITY;
    let other = Number.POSITIVE_INFINITY;
    for (let round = 0; round < ROUNDS; round++) {
      const oracle = await Oracle.open(chain.state);
      const raws = Array.from({ length: name.startsWith("swap") ? 500 : 5000 }, (_, at) =>
        encode(chain.nonce + BigInt(at), call),
      );
      const ours = raws.map((raw) => decodeTransaction(raw) as SignedTransaction);
      const theirs = raws.slice(0, raws.length / 10).map((raw) => oracle.decode(raw, USER));
      const start = cpuMicros();
      for (const transaction of ours) chain.apply(transaction);
      const middle = cpuMicros();
      for (const transaction of theirs)
        if ((await oracle.run(transaction)).execResult.exceptionError) throw new Error(`${name} failed in EthereumJS`);
      other = Math.min(other, (cpuMicros() - middle) / theirs.length);
      own = Math.min(own, (middle - start) / ours.length);
    }
    rows.push({ transaction: name, µs: own, "µs in EthereumJS": Math.round(other), ratio: other / own });
  }
  return rows;
}

/**
 * The EVM bytecode of the loop bodies whose CPU time is measured, by the name of the opcode that they exercise. Each iteration
 * starts with a large 256-bit number on the stack.
 */
const LOOPS: Readonly<Record<string, string>> = {
  JUMPDEST: "5b".repeat(100),
  MUL: "80800250".repeat(50),
  SDIV: "8060801c810550".repeat(50),
  MULMOD: "8060011c81800950".repeat(50),
  EXP: "80800a50",
  SAR: "8060031d50".repeat(50),
  MSTORE: "805f525f5150".repeat(50),
  KECCAK256: "6110005f2050",
  TSTORE: "5a5a5d",
  LOG4: "8080808060205fa4",
  CALL: "5f5f5f5f5f60ff5af150",
  CREATE: "61c0005f5ff050",
};

/**
 * Measures the CPU time per step for the slowest opcodes and for the precompiles. A step should take at most half a microsecond.
 */
export function benchSteps(): readonly object[] {
  const chance = new Chance("steps");
  const measure = (name: string, body: string, data: Uint8Array) => {
    const { state } = new Chain();
    state.put(OTHER, { code: fromHex(`0x365f5f375f195b${body}600656`) });
    const transaction = { ...(decodeTransaction(encode(0n, { to: OTHER, data: "0x" })) as SignedTransaction), data };
    const run = () => execute(transaction, USER, BLOCK, state, { stepsMax: 600_000 }) as Executed;
    run();
    const start = cpuMicros();
    const { steps } = run();
    return { loop: name, steps, "ns for a step": Math.round((1000 * (cpuMicros() - start)) / steps) };
  };
  const call = (address: number): string => `5f5f365f61${address.toString(16).padStart(4, "0")}5afa50`;
  const longest = (inputs: Uint8Array[]) => inputs.sort((left, right) => weight(right) - weight(left))[0]!;
  const weight = (input: Uint8Array): number => input.filter((byte) => byte !== 0).length;
  const modexp = (bytes: number) =>
    Buffer.concat([...[bytes, 32, bytes].map((n) => fromBigInt(BigInt(n))), chance.bytes(2 * bytes + 32)]);
  return [
    ...Object.entries(LOOPS).map(([name, body]) => measure(name, body, new Uint8Array())),
    ...Object.entries(PRECOMPILE_INPUTS).map(([address, input]) =>
      measure(`precompile ${address}`, call(Number(address)), longest(Array.from({ length: 8 }, () => input(chance)))),
    ),
    ...[32, 1024].map((bytes) => measure(`precompile 5, ${bytes} bytes`, call(5), modexp(bytes))),
  ];
}
