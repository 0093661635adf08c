// Sends two payments with one nonce to different replicas. Exactly one of them runs.
import assert from "node:assert/strict";
import { RLP } from "@ethereumjs/rlp";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { keccak, toBigInt, toHex, typed } from "@quorate/evm";
import { createLocalCluster, openServers } from "quorate";

const CHAIN_ID = 1337;
const ROUNDS = 10;
const PRICE = 100;
const key = secp256k1.utils.randomSecretKey();
const alice = toHex(keccak(secp256k1.getPublicKey(key, false).subarray(1)).subarray(12));
const sellers = [
  { name: "Bob", address: `0x${"b0".repeat(20)}`, paid: 0 },
  { name: "Carol", address: `0x${"ca".repeat(20)}`, paid: 0 },
];

/** Builds and signs a payment transaction by hand. A real application would use viem or ethers. */
function payment(nonce: number, to: string): string {
  const fields = [CHAIN_ID, nonce, 0, 0, 21_000, to, PRICE, "0x", []];
  const signature = secp256k1.sign(keccak(typed(2, RLP.encode(fields))), key, { prehash: false, format: "recovered" });
  const [r, s] = [signature.subarray(1, 33), signature.subarray(33)].map(toBigInt);
  return toHex(typed(2, RLP.encode([...fields, signature[0], r, s])));
}

const cluster = await createLocalCluster({
  replicas: 4,
  byzantine: 1,
  services: { ledger: { chainId: CHAIN_ID, allocations: { [alice]: { balance: `${ROUNDS * PRICE}` } } } },
  openServers: (replica) => openServers(replica, { http: { listen: { host: "127.0.0.1", port: 0 } } }),
});

async function rpc(index: number, method: string, ...params: readonly unknown[]) {
  const [server] = cluster.replica(index).status().servers;
  const response = await fetch(`http://${server!.address}/eth`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
  });
  return (await response.json()) as { readonly result?: string; readonly error?: { readonly message: string } };
}

try {
  // A new replica answers when it has read its users.
  for (const index of [0, 1, 2]) while ((await rpc(index, "eth_chainId")).result === undefined);
  for (let nonce = 0; nonce < ROUNDS; nonce++) {
    if (nonce === ROUNDS / 2) {
      await cluster.kill(3);
      console.log("r4 is killed");
    }
    const payments = sellers.map(({ address }) => payment(nonce, address));
    const answers = await Promise.all(payments.map((raw, at) => rpc((nonce + at) % 3, "eth_sendRawTransaction", raw)));
    const winner = answers.findIndex(({ result }) => result !== undefined);
    const refusal = answers[1 - winner]?.error?.message;
    assert.match(refusal ?? "no payment was refused", /^nonce too low/);
    sellers[winner]!.paid += PRICE;
    console.log(`nonce ${nonce}: ${sellers[winner]!.name} is paid; ${sellers[1 - winner]!.name} gets "${refusal}"`);
  }
  for (const index of [0, 1, 2])
    for (const { address, paid } of [...sellers, { address: alice, paid: 0 }])
      assert.equal(Number((await rpc(index, "eth_getBalance", address, "latest")).result), paid);
  console.log(
    `all replicas agree: ${sellers.map(({ name, paid }) => `${name} has ${paid} wei`).join(", ")}, Alice has 0`,
  );
} finally {
  await cluster.close();
}
