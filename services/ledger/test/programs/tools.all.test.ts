// Ethereum's tools deploy and use OpenZeppelin's ERC-20 with their default settings. The programs are those of docs/ledger.md
// and docs/traces.md.
import { execFile } from "node:child_process";
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { atEnd, SEED, scaled, temporaryDirectory, WITH_LARGE_PROGRAMS, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { type Contract, ContractFactory, JsonRpcProvider, NonceManager, Wallet, WebSocketProvider } from "ethers";
import { createWalletClient, http, keccak256, publicActions, serializeTransaction, toRlp } from "viem";
import { mnemonicToAccount } from "viem/accounts";
import { localhost } from "viem/chains";
import { expect, it } from "vitest";
import { DEVELOPMENT_LEDGER, DEVELOPMENT_MNEMONIC } from "../../src/genesis.ts";
import { withStandardContracts } from "../../src/index.ts";
import { rpc } from "../rpc.ts";
import { COUNTER, ledgerOf, word } from "../wallet.ts";

const MODULES = join(import.meta.dirname, "node_modules");
/** The folder with the packages of Foundry and Hardhat. Only `test:long` installs them. */
const LONG_MODULES = join(import.meta.dirname, "long/node_modules");
const PAGES = ["ledger", "traces"].map((name) =>
  readFileSync(new URL(`../../../../docs/${name}.md`, import.meta.url), "utf8"),
);
const BLOCKS = [...PAGES.join("").matchAll(/```\w+\n([\s\S]*?)```/g)].map(([, block = ""]) => block);
const PAGE_URL = "http://127.0.0.1:8001/eth";
const FRIEND = mnemonicToAccount(DEVELOPMENT_MNEMONIC, { addressIndex: 1 }).address;

/**
 * The source of a wrapper script that gives Foundry the installed Solidity compiler. `HARDHAT_SOLC` does the same for Hardhat.
 * Both tools would otherwise download a compiler.
 */
const SOLC = `#!/usr/bin/env node
const solc = require("solc");
if (process.argv.includes("--version")) console.log("solc\\nVersion: " + solc.version().replace(/\\.Emscripten.*/, ".Linux.g++"));
else console.log(solc.compile(require("node:fs").readFileSync(0, "utf8")));`;
const HARDHAT_SOLC = `solidity: { version: $1, path: ${JSON.stringify(join(MODULES, "solc/soljson.js"))} }`;
const FORGE_SCRIPT = `// SPDX-License-Identifier: MIT
pragma solidity ^0.8.24;
import "../contracts/Token.sol";
interface Vm { function startBroadcast() external; }
contract Deploy {
  function run() external {
    Vm(address(uint160(uint256(keccak256("hevm cheat code"))))).startBroadcast();
    Token token = new Token{salt: bytes32(block.number)}();
    token = new Token();
    for (uint i = 0; i < 5; i++) token.transfer(${FRIEND}, 1);
  }
}`;

/** A temporary project folder with the files that the documentation pages show. */
class Project {
  readonly folder = join(temporaryDirectory("ledger-tools"), "project");
  url = "";

  constructor() {
    this.write("package.json", "{}");
    symlinkSync(MODULES, join(this.folder, "node_modules"));
    symlinkSync(LONG_MODULES, join(this.folder, "../node_modules"));
    this.write("solc.cjs", SOLC);
    chmodSync(join(this.folder, "solc.cjs"), 0o755);
    this.write("script/Deploy.s.sol", FORGE_SCRIPT);
    this.write(
      "foundry.toml",
      `[profile.default]\nsolc = "./solc.cjs"\noffline = true\nsrc = "contracts"\nlibs = []\nremappings = ["@openzeppelin/=node_modules/@openzeppelin/"]\nallow_paths = ["${MODULES}"]`,
    );
  }

  write(name: string, text: string): void {
    mkdirSync(dirname(join(this.folder, name)), { recursive: true });
    writeFileSync(join(this.folder, name), text);
  }

  read(name: string): string {
    return readFileSync(join(this.folder, name), "utf8");
  }

  use(url: string): void {
    this.url = url;
    for (const block of BLOCKS) {
      const name = /^\/\/ (\S+)\n/.exec(block)?.[1];
      if (name !== undefined) this.write(name, block.replaceAll(PAGE_URL, url));
    }
    this.write("hardhat.config.js", this.read("hardhat.config.js").replace(/solidity: ("[\d.]+")/, HARDHAT_SOLC));
  }

  /**
   * Runs the shell code block of the documentation that contains `words`, without its `npm install` line. Returns the last line
   * of the output.
   */
  async runBlock(words: string, more = ""): Promise<string> {
    const script = BLOCKS.find((block) => block.includes(words))!
      .replace(/^npm install.*$/m, "")
      .replaceAll(PAGE_URL, this.url);
    const PATH = `${MODULES}/.bin:${LONG_MODULES}/.bin:${process.env["PATH"]}`;
    const env = { ...process.env, HOME: this.folder, NO_COLOR: "1", PATH };
    const { stdout } = await promisify(execFile)("sh", ["-ec", script + more], {
      cwd: this.folder,
      env,
      timeout: 200_000,
    });
    return stdout.trim().split("\n").at(-1)!;
  }
}

async function useEthers(project: Project): Promise<void> {
  const provider = new JsonRpcProvider(project.url);
  const socket = new WebSocketProvider(project.url.replace("http", "ws"));
  atEnd(() => Promise.all([provider.destroy(), socket.destroy()]));
  const [abi, bytecode] = ["abi", "bin"].map((kind) => project.read(`build/contracts_Token_sol_Token.${kind}`));
  const wallet = new NonceManager(Wallet.fromPhrase(DEVELOPMENT_MNEMONIC, provider));
  const token = (await new ContractFactory(abi!, bytecode!, wallet).deploy()) as Contract;
  await token.waitForDeployment();
  const amounts: bigint[] = [];
  await (token.connect(socket) as Contract).on("Transfer", (_from, _to, amount) => amounts.push(amount));
  await waitUntil(async () => {
    await (await token["transfer"]!(FRIEND, 5)).wait();
    return amounts.length > 0;
  }, "the event");
  expect(await token["balanceOf"]!(FRIEND)).toBe(5n * BigInt((await token.queryFilter("Transfer")).length - 1));
  const failure = await token["transfer"]!.staticCall(FRIEND, 10n ** 30n).catch((error) => error);
  expect(failure.revert.name).toBe("ERC20InsufficientBalance");
  await socket.destroy();
}

async function useViemAndEthers(project: Project): Promise<void> {
  expect(await project.runBlock("node deploy.mjs")).toBe("5n");
  await useEthers(project);
}

async function useHardhatAndFoundry(project: Project): Promise<void> {
  expect(await project.runBlock("npx hardhat run")).toBe("5n");
  const script =
    "test $(cast call $TOKEN 'balanceOf(address)(uint256)' $FRIEND) = 5\nforge script script/Deploy.s.sol --rpc-url $ETH_RPC_URL --private-key $KEY --broadcast";
  await project.runBlock("forge create", script);
  const { receipts } = JSON.parse(project.read("broadcast/Deploy.s.sol/1337/run-latest.json"));
  expect(receipts.map(({ status }: { status: string }) => status)).toEqual(new Array(7).fill("0x1"));
  const after = (words: string) =>
    project.runBlock(
      "forge create",
      BLOCKS.find((block) => block.includes(words)),
    );
  expect(await after("--block")).toBe("0");
  expect(await after("--override-state-diff")).toBe("100");
  expect(JSON.parse(await after("cast run"))).toMatchObject({ type: "CALL", output: word(1) });
}

async function useDespiteKills(use: (project: Project) => Promise<void>): Promise<void> {
  const cluster = await startProcessCluster({
    replicas: 4,
    byzantine: 1,
    ledger: await withStandardContracts(DEVELOPMENT_LEDGER),
  });
  const project = new Project();
  for (const killed of scaled({ small: [SEED % 4], all: [SEED % 4], long: [undefined, 0, 1, 2, 3] })) {
    if (killed !== undefined) await cluster.kill(killed);
    project.use(`${cluster.httpUrl(((killed ?? 0) + 1) % 4)}/eth`);
    await use(project);
    if (killed !== undefined) await cluster.start(killed);
  }
}

it("viem and ethers deploy and use a token, also after a replica is killed", { timeout: 900_000 }, () =>
  useDespiteKills(useViemAndEthers),
);

it.runIf(WITH_LARGE_PROGRAMS)(
  "Hardhat and Foundry deploy and use a token, also after a replica is killed",
  { timeout: 900_000 },
  () => useDespiteKills(useHardhatAndFoundry),
);

it("viem sends each type of transaction, and computes the same hashes from the JSON", async () => {
  const { allocations } = ledgerOf([]) as { allocations: object };
  const ledger = {
    ...DEVELOPMENT_LEDGER,
    minGasPrice: "7",
    allocations: { ...DEVELOPMENT_LEDGER.allocations, ...allocations },
  };
  const cluster = await startProcessCluster({ replicas: 1, durability: "memory", ledger });
  const account = mnemonicToAccount(DEVELOPMENT_MNEMONIC);
  const client = createWalletClient({ account, chain: localhost, transport: http(`${cluster.httpUrl(0)}/eth`) }).extend(
    publicActions,
  );
  const accessList = [{ address: COUNTER, storageKeys: [word(0)] }];
  const hashes = [
    await client.sendTransaction({ to: COUNTER, type: "legacy" }),
    await client.sendTransaction({ to: COUNTER, type: "eip2930", accessList }),
    await client.sendTransaction({ to: COUNTER, type: "eip1559", accessList }),
    await client.sendTransaction({
      to: account.address,
      authorizationList: [await client.signAuthorization({ address: COUNTER, executor: "self" })],
    }),
  ];
  for (const hash of hashes) {
    const { input, r, s, v, yParity, gasPrice, ...fields } = await client.getTransaction({ hash });
    const transaction = { ...fields, data: input, ...(fields.maxFeePerGas === undefined && { gasPrice }) };
    expect(keccak256(serializeTransaction(transaction as never, { r, s, v, yParity } as never))).toBe(hash);
    expect((await client.getTransactionReceipt({ hash })).logs).toHaveLength(1);
  }
  const { hash, ...header } = await rpc(cluster.httpUrl(0), "eth_getHeaderByNumber", "latest");
  const isQuantity = (name: string): boolean => /difficulty|number|timestamp|gas/i.test(name);
  const items = Object.entries<`0x${string}`>(header).map(([name, value]) =>
    isQuantity(name) && value === "0x0" ? "0x" : value,
  );
  expect(keccak256(toRlp(items))).toBe(hash);
  expect(Object.keys(DEVELOPMENT_LEDGER.allocations)).toEqual(
    Array.from({ length: 10 }, (_, addressIndex) => mnemonicToAccount(DEVELOPMENT_MNEMONIC, { addressIndex }).address),
  );
});
