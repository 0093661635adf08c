// The encodings of stake equal those of viem.
import { decodeAbi, encodeCall, fromBigInt, hashAttestation, Signer, toHex } from "@quorate/evm";
import { encodeFunctionData, hashTypedData, parseAbiItem, recoverTransactionAddress } from "viem";
import { expect, it } from "vitest";
import { COUNTER, word } from "../wallet.ts";

it("a call with nested dynamic values is encoded as viem does, and decoded again", () => {
  const signature = "f((uint64,address[],uint32[]),(bool,bytes32),string,bytes[],(address,uint32)[])";
  const values = [[7n, [COUNTER], [1n, 2n]], [true, word(5)], "名".repeat(11), ["0x", "0xc0ffee"], [[COUNTER, 9n]]];
  const data = encodeCall(signature, values);
  expect(toHex(data)).toBe(encodeFunctionData({ abi: [parseAbiItem(`function ${signature}`)], args: values } as never));
  expect(decodeAbi(signature.slice(1), data.subarray(4))).toEqual(values);
  expect(() => decodeAbi(signature.slice(1), data.subarray(4, -1))).toThrow(RangeError);
});

it("an attestation is typed data by EIP-712", () => {
  const fields = Object.entries({ term: "uint64", number: "uint64", blockHash: "bytes32" }).map(([name, type]) => ({
    name,
    type,
  }));
  const attestation = { term: 3, number: 99, blockHash: word(8) };
  const domain = { name: "Quorate", version: "1", chainId: 4711, salt: word(1) };
  expect(toHex(hashAttestation({ cluster: word(1), chainId: 4711 }, attestation))).toBe(
    hashTypedData({ domain, types: { Attestation: fields }, primaryType: "Attestation", message: attestation }),
  );
});

it("viem recovers the sender of a signed transaction", async () => {
  const signer = new Signer(fromBigInt(42n));
  const fees = { maxFeePerGas: 2n, maxPriorityFeePerGas: 1n, gas: 21_000 };
  const raw = signer.signTransaction({
    ...fees,
    chainId: 1n,
    nonce: 0n,
    to: COUNTER,
    value: 5n,
    data: new Uint8Array(0),
  });
  expect((await recoverTransactionAddress({ serializedTransaction: raw as `0x02${string}` })).toLowerCase()).toBe(
    signer.address,
  );
});
