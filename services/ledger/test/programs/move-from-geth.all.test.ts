// A chain of geth with Uniswap, an upgraded proxy and a large storage moves into four replicas, as docs/ledger-migration.md describes.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type AbiValue, encodeAbi, encodeCall, toHex } from "@quorate/evm";
import { scaled, WITH_LARGE_PROGRAMS, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { artifactOf } from "../../contracts/compile.ts";
import { Guide } from "../ledger-migration.ts";
import { rpc, rpcWithRetries } from "../rpc.ts";
import { CHAIN_ID, type Signed, Wallet, word } from "../wallet.ts";
import { startGeth } from "./geth.ts";

const SLOTS = scaled({ small: 7000, all: 7000, long: 200_200 });
const SLOTS_AT_ONCE = 700;
const SOURCE = `import "@openzeppelin/contracts/proxy/ERC1967/ERC1967Proxy.sol";
  import "@openzeppelin/contracts/proxy/utils/UUPSUpgradeable.sol";
  contract Front is ERC1967Proxy { constructor(address first) ERC1967Proxy(first, abi.encodeWithSignature("version()")) {} }
  contract Box is UUPSUpgradeable {
    uint public immutable version;
    mapping(uint => uint) public values;
    constructor(uint number) { version = number; }
    function fill(uint from, uint to) external { unchecked { for (; from < to; from++) values[from] = from + 1; } }
    function _authorizeUpgrade(address) internal override {}
  }`;

const uniswap = (name: string): string => {
  const path = `../../../../packages/evm/test/programs/node_modules/@uniswap/v2-core/build/${name}.json`;
  return `0x${JSON.parse(readFileSync(new URL(path, import.meta.url), "utf8")).bytecode}`;
};
const callOf = (to: string, signature: string, ...values: readonly AbiValue[]) => ({
  to,
  data: toHex(encodeCall(signature, values)),
});

it.runIf(WITH_LARGE_PROGRAMS)(
  `a chain of geth with ${SLOTS} slots moves in, and swaps alike`,
  { timeout: 3_600_000 },
  async () => {
    const alice = new Wallet(1);
    const guide = new Guide();
    const geth = await startGeth(join(guide.folder, "old-chain"), CHAIN_ID, {
      [alice.address]: { balance: word(10n ** 24n) },
    });
    const sent: Signed[] = [];
    const send = async (fields: object) => {
      sent.push(alice.sign({ gas: 2 ** 24, price: 2e9, ...fields }));
      const hash = await rpc(geth.url, "eth_sendRawTransaction", sent.at(-1)!.raw);
      const read = () => rpc(geth.url, "eth_getTransactionReceipt", hash).catch(() => null);
      await waitUntil(async () => (await read()) !== null, "the receipt of geth");
      const receipt = await read();
      expect(receipt.status).toBe("0x1");
      return receipt;
    };
    const deploy = async (code: string, value: AbiValue): Promise<string> =>
      (await send({ data: code + toHex(encodeAbi("uint256", value)).slice(2) })).contractAddress;
    const tokens = [await deploy(uniswap("ERC20"), 10n ** 20n), await deploy(uniswap("ERC20"), 10n ** 20n)].sort();
    const factory = await deploy(uniswap("UniswapV2Factory"), alice.address);
    const pair = `0x${(await send(callOf(factory, "createPair(address,address)", ...tokens))).logs[0].data.slice(26, 66)}`;
    for (const token of tokens) await send(callOf(token, "transfer(address,uint256)", pair, 10n ** 18n));
    await send(callOf(pair, "mint(address)", alice.address));
    const box = artifactOf("Box", SOURCE).bytecode;
    const proxy = await deploy(artifactOf("Front", SOURCE).bytecode, await deploy(box, 1));
    for (let from = 0; from < SLOTS; from += SLOTS_AT_ONCE)
      await send(callOf(proxy, "fill(uint256,uint256)", from, from + SLOTS_AT_ONCE));
    await send(callOf(proxy, "upgradeToAndCall(address,bytes)", await deploy(box, 2), "0x"));
    const { blockNumber } = await send(callOf(tokens[0]!, "transfer(address,uint256)", pair, 10n ** 16n));
    const { stateRoot } = await rpc(geth.url, "eth_getBlockByNumber", blockNumber, false);
    const swap = await send(
      callOf(pair, "swap(uint256,uint256,address,bytes)", 0, 9n * 10n ** 15n, alice.address, "0x"),
    );
    geth.child.kill("SIGINT");
    await once(geth.child, "exit");

    Object.assign(guide.variables, { BLOCK: `${Number(blockNumber)}`, ROOT: stateRoot });
    await guide.run("geth dump");
    expect(JSON.parse(await guide.run("prepare", "", "--json")).slots).toBeGreaterThan(SLOTS);
    const cluster = await startProcessCluster({
      replicas: 4,
      byzantine: 1,
      ledger: JSON.parse(guide.read("ledger.json")),
    });
    await guide.run("ledger import", cluster.httpUrl(0));
    const url = cluster.httpUrl(3);
    for (const { raw } of sent.slice(0, -1))
      await expect(rpcWithRetries(url, "eth_sendRawTransaction", raw)).rejects.toThrow("nonce too low");
    const outcomeOf = ({ status, gasUsed, blockNumber, logs }: typeof swap) => [
      status,
      gasUsed,
      blockNumber,
      logs.map(({ address, topics, data }: typeof swap) => [address, topics, data]),
    ];
    expect(outcomeOf(await rpcWithRetries(url, "eth_sendRawTransactionSync", sent.at(-1)!.raw))).toEqual(
      outcomeOf(swap),
    );
    expect(await rpc(url, "eth_call", callOf(proxy, "version()"))).toBe(word(2));
    expect(await rpc(url, "eth_call", callOf(proxy, "values(uint256)", SLOTS - 1))).toBe(word(SLOTS));
  },
);
