// A pool of Uniswap v2 in which each wallet may swap.
import { createRequire } from "node:module";
import { type AbiValue, encodeAbi, encodeCall, toHex } from "@quorate/evm";
import { tokenCreationCode } from "../../services/ledger/test/programs/token.ts";
import { rpcWithRetries as rpc } from "../../services/ledger/test/rpc.ts";
import type { Fields, Wallet } from "../../services/ledger/test/wallet.ts";

const require = createRequire(new URL("../../packages/evm/test/programs/package.json", import.meta.url));
const NO_LIMIT = 2n ** 256n - 1n;
const LIQUIDITY = 10n ** 17n;
const AMOUNT = 10n ** 9n;

/**
 * Deploys two tokens and a Uniswap v2 pool for them, and adds liquidity. Returns a function that gives the transaction fields of
 * a wallet's swap through the router.
 */
export async function openPool(url: string, wallets: readonly Wallet[]): Promise<(wallet: Wallet) => Fields> {
  const first = wallets[0]!;
  const send = async (wallet: Wallet, fields: Fields): Promise<string> => {
    const receipt = await rpc(url, "eth_sendRawTransactionSync", wallet.sign({ ...fields, gas: 10_000_000 }).raw);
    if (receipt.status !== "0x1") throw new Error(`a transaction failed: ${receipt.failure}`);
    return receipt.contractAddress;
  };
  const deploy = (path: string, ...addresses: string[]) => {
    const values = toHex(encodeAbi(`(${addresses.map(() => "address")})`, addresses)).slice(2);
    return send(first, { data: `0x${require(`@uniswap/${path}.json`).bytecode}${values}` });
  };
  const call = (to: string, signature: string, ...values: AbiValue[]) => ({
    to,
    data: toHex(encodeCall(signature, values)),
  });
  const data = tokenCreationCode(wallets.map(({ address }) => address));
  const path = [await send(first, { data }), await send(first, { data })];
  const factory = await deploy("v2-core/build/UniswapV2Factory", first.address);
  const router = await deploy("v2-periphery/build/UniswapV2Router02", factory, first.address);
  for (const token of path)
    await Promise.all(wallets.map((wallet) => send(wallet, call(token, "approve(address,uint256)", router, NO_LIMIT))));
  const add = "addLiquidity(address,address,uint256,uint256,uint256,uint256,address,uint256)";
  await send(first, call(router, add, ...path, LIQUIDITY, LIQUIDITY, 0, 0, first.address, NO_LIMIT));
  const swap = "swapExactTokensForTokens(uint256,uint256,address[],address,uint256)";
  return ({ address }) => call(router, swap, AMOUNT, 0, path, address, NO_LIMIT);
}
