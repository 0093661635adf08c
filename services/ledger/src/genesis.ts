// The ledger's section of the genesis, as JSON.
import { ConfigurationError } from "@quorate/core";
import { z } from "zod";
import type { LedgerSettings } from "./module/settings.ts";

export const DEVELOPMENT_MNEMONIC = "test test test test test test test test test test test junk";

/** The first ten accounts of the mnemonic. Their keys are public. */
const DEVELOPMENT_ACCOUNTS: readonly string[] = [
  "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
  "0x70997970C51812dc3A010C7d01b50e0d17dc79C8",
  "0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC",
  "0x90F79bf6EB2c4f870365E785982E1f101E93b906",
  "0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65",
  "0x9965507D1a55bcC2695C58ba16FB37d819B0A4dc",
  "0x976EA74026E726554dB657fA54763abd0C3a0aa9",
  "0x14dC79964da2C08b23698B3D3cc7Ca32193d9955",
  "0x23618e81E3f5cdF7f54C3d65f7FBc0aBf5B21E8f",
  "0xa0Ee7A142d267C1f36714E4a8F75612F20a79720",
];

export interface LedgerGenesis {
  readonly chainId: number;
  readonly allocations: Readonly<Record<string, { readonly balance: string }>>;
}

/** For `quorate local`: each account has 10,000 ether. */
export const DEVELOPMENT_LEDGER: LedgerGenesis = {
  chainId: 1337,
  allocations: Object.fromEntries(DEVELOPMENT_ACCOUNTS.map((address) => [address, { balance: `${10n ** 22n}` }])),
};

const WORD_MAX = 2n ** 256n - 1n;

function schema() {
  const hex = (pattern: RegExp, error: string) =>
    z
      .string({ error })
      .regex(pattern, { error })
      .transform((text) => text.toLowerCase() as `0x${string}`);
  const address = hex(/^0x[\da-f]{40}$/i, "give an address: 0x and 40 digits");
  const word = hex(/^(\d{1,77}|0x[\da-f]{1,64})$/i, 'give a number as a string: "1000" or "0x3e8"').transform(BigInt);
  const allocation = z
    .strictObject({
      balance: word.default(0n),
      code: hex(/^0x([\da-f]{2}){1,24576}$/i, "give 1 to 24,576 bytes in hexadecimal").optional(),
      storage: z.record(hex(/^0x[\da-f]{1,64}$/i, "give a slot in hexadecimal"), word).optional(),
    })
    .refine(({ code, storage }) => code !== undefined || storage === undefined, { error: "storage needs code" });
  return z.strictObject({
    chainId: z
      .int({ error: "give a whole number that no other chain of yours has" })
      .min(1)
      .max(2 ** 47),
    allocations: z.record(address, allocation).default({}),
    minGasPrice: word.default(0n),
    feeRecipient: address.default(`0x${"0".repeat(40)}`),
    senders: z.array(address).optional(),
    deployers: z.array(address).optional(),
    historyBytes: z
      .int()
      .min(1)
      .default(2 ** 30),
    emptyBlockSeconds: z
      .int()
      .min(1)
      .max(2 ** 24)
      .optional(),
  });
}

/** Throws a `ConfigurationError`. */
export function readSettings(json: unknown): LedgerSettings {
  const { data, error } = schema().safeParse(json);
  if (error !== undefined) {
    const remedies = error.issues
      .slice(0, 5)
      .map(({ path, message }) => `${["ledger", ...path].join(".")}: ${message}`);
    throw new ConfigurationError("the settings of the ledger are invalid", remedies);
  }
  if (Object.values(data.allocations).reduce((sum, { balance }) => sum + balance, 0n) > WORD_MAX)
    throw new ConfigurationError("the balances of the ledger exceed 256 bits together", ["allocate less"]);
  return data;
}
