// Candidates and a genesis for tests, and calls of the contract.
import { type AbiValue, type Certificate, encodeCall, fromBigInt, type Hex, toHex } from "@quorate/evm";
import { artifactOf } from "../../../contracts/compile.ts";
import { Attester, VALIDATORS } from "../../../src/module/stake/index.ts";
import { ledgerOf, Wallet } from "../../wallet.ts";

export const CERTIFICATE_TYPE = "((uint64,address[],uint32[]),uint64,bytes32,bytes[])";
export const SLASH = `slash(${CERTIFICATE_TYPE},${CERTIFICATE_TYPE})`;
export const REGISTER = "register(string,(bytes32,address,string),bytes,uint32,uint16)";
export const REPLACE = "replaceReplica((bytes32,address,string),bytes)";
export const OWNER_SECRET = 99;

export const certificateValue = ({ blockHash, committee, number, signatures }: Certificate): AbiValue => [
  [committee.term, committee.attesters, committee.stakes],
  number,
  blockHash,
  signatures,
];

const attesters = new Map<number, Attester>();

export function attesterOf(secret: number): Attester {
  if (!attesters.has(secret)) attesters.set(secret, new Attester(fromBigInt(BigInt(secret))));
  return attesters.get(secret)!;
}

export interface Party {
  readonly name: string;
  readonly wallet: Wallet;
  key: Hex;
  attester: Attester;
}

export const partyOf = (number: number, name: string, key: Uint8Array): Party => {
  return { name, wallet: new Wallet(100 + number), key: toHex(key), attester: attesterOf(number) };
};

let code: Hex | undefined;

interface StakeOptions {
  readonly members: readonly Party[];
  /** The candidates of the genesis, each with its amount of stake. */
  readonly candidates: readonly (readonly [Party, number | bigint])[];
  readonly funded: readonly Wallet[];
  /** The initial balance of each wallet in `funded`, and of the owner. */
  readonly funds?: bigint | undefined;
  readonly stake?: object | undefined;
  readonly settings?: object | undefined;
}

export function stakeLedger({ candidates, funded, funds, members, settings, stake }: StakeOptions): object {
  code ??= artifactOf("Validators").deployedBytecode;
  const more = {
    ...settings,
    stake: {
      ...{
        owner: new Wallet(OWNER_SECRET).address,
        seats: 4,
        requiresApproval: false,
        minStake: "100",
        createdAt: 0,
        code,
      },
      attesters: members.map(({ attester }) => attester.address),
      candidates: candidates.map(([{ attester, key, name, wallet }, amount]) => {
        return { name, account: wallet.address, amount: `${amount}`, key, attester: attester.address, address: "" };
      }),
      ...stake,
    },
  };
  return ledgerOf([new Wallet(OWNER_SECRET), ...funded], more, funds);
}

/** Returns the fields of a transaction that calls a function of the staking contract. */
export const callOf = (signature: string, values: readonly AbiValue[] = [], value: bigint | number = 0) => {
  return { to: VALIDATORS as string, data: toHex(encodeCall(signature, values)), value, gas: 10_000_000 };
};
