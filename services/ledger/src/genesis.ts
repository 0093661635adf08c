// The ledger's section of the genesis, as JSON.
import { ConfigurationError, MEMBERS_MAX } from "@quorate/core";
import { z } from "zod";
import { CODE_BYTES_DEFAULT, CODE_BYTES_MAX, type LedgerSettings } from "./module/settings.ts";
import { CANDIDATES_MAX, SEATS_MIN, VALIDATORS } from "./module/stake/settings.ts";

export const DEVELOPMENT_MNEMONIC = "test test test test test test test test test test test junk";

/** The first ten accounts of `DEVELOPMENT_MNEMONIC`. Their private keys are publicly known. */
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
  readonly requiresChainId?: boolean;
  readonly stake?: Readonly<Record<string, unknown>>;
}

/** The ledger genesis of `quorate local`, in which each development account has 10,000 ether. */
export const DEVELOPMENT_LEDGER: LedgerGenesis = {
  chainId: 1337,
  requiresChainId: false,
  allocations: Object.fromEntries(DEVELOPMENT_ACCOUNTS.map((address) => [address, { balance: `${10n ** 22n}` }])),
};

/**
 * Returns the stake section of the genesis for `quorate local --candidates`. Development account 0 bonds tokens for the replica
 * `r1`, account 1 for `r2`, and so on. Account 0 is also the owner of the staking contract.
 */
export function developmentStake(candidates: number, seats: number): NonNullable<LedgerGenesis["stake"]> {
  return {
    ...{ owner: DEVELOPMENT_ACCOUNTS[0], seats, periodSeconds: 10, unbondingSeconds: 600, longestLockSeconds: 3600 },
    requiresApproval: false,
    candidates: DEVELOPMENT_ACCOUNTS.slice(0, candidates).map((account, at) => {
      return { name: `r${at + 1}`, account, amount: `${BigInt(1000 - 50 * at) * ETHER}` };
    }),
  };
}

export function stakeIn(data: unknown): LedgerGenesis["stake"] {
  const stake = (data as LedgerGenesis | null | undefined)?.stake;
  return typeof stake === "object" && stake !== null ? stake : undefined;
}

const ETHER = 10n ** 18n;
const DAY = 24 * 3600;
/**
 * The largest total supply that the `Validators` contract supports, in wei. `GAS_PRICE_MAX` is the contract's limit for the gas
 * price.
 */
const STAKED_SUPPLY_MAX = 2n ** 128n - 1n;
const GAS_PRICE_MAX = 10n ** 13n;
/** The default gas limit of a transaction, which is Ethereum's. */
const TRANSACTION_GAS_DEFAULT = 2 ** 24;
/** The highest gas limit that a genesis may set. With more gas, a transaction could allocate too much memory. */
const TRANSACTION_GAS_MAX = 2 ** 28;
const WORD_MAX = 2n ** 256n - 1n;

function schema() {
  const hex = (pattern: RegExp, error: string) =>
    z
      .string({ error })
      .regex(pattern, { error })
      .transform((text) => text.toLowerCase() as `0x${string}`);
  const address = hex(/^0x[\da-f]{40}$/i, "give an address: 0x and 40 digits");
  const word = hex(/^(\d{1,77}|0x[\da-f]{1,64})$/i, 'give a number as a string: "1000" or "0x3e8"').transform(BigInt);
  const code = hex(/^0x[\da-f]+$/i, "give bytes in hexadecimal").refine((text) => text.length % 2 === 0, {
    error: "give whole bytes",
  });
  const seconds = (least: number) =>
    z
      .int()
      .min(least)
      .max(3650 * DAY);
  const candidate = z.strictObject({
    name: z.string().regex(/^[A-Za-z0-9._-]{1,63}$/, { error: "give the name of a member" }),
    account: address,
    amount: word,
    lockSeconds: seconds(0).default(0),
    commission: z.int().min(0).max(10_000).default(0),
    key: hex(/^0x(?!0{64})[\da-f]{64}$/i, "give the candidate the name of a member"),
    attester: address,
    address: z.string().regex(/^[ -~]{0,255}$/),
  });
  const stake = z.strictObject({
    owner: address,
    seats: z.int().min(SEATS_MIN).max(MEMBERS_MAX).default(19),
    isLottery: z.boolean().default(false),
    requiresApproval: z.boolean().default(true),
    periodSeconds: seconds(1).default(DAY),
    minStake: word.default(ETHER),
    unbondingSeconds: seconds(2).default(14 * DAY),
    longestLockSeconds: seconds(1).default(90 * DAY),
    candidates: z.array(candidate).max(CANDIDATES_MAX).default([]),
    attesters: z.array(address, { error: "create the cluster with quorate init" }).min(1),
    createdAt: z.int(),
    code,
  });
  const allocation = z
    .strictObject({
      balance: word.default(0n),
      nonce: z.int().min(0).transform(BigInt).optional(),
      code: code.optional(),
      storage: z.record(hex(/^0x[\da-f]{1,64}$/i, "give a slot in hexadecimal"), word).optional(),
    })
    .refine(({ code, storage }) => code !== undefined || storage === undefined, { error: "storage needs code" });
  return z.strictObject({
    chainId: z
      .int({ error: "give a whole number that no other chain of yours has" })
      .min(1)
      .max(2 ** 47),
    allocations: z.record(address, allocation).default({}),
    firstBlock: z
      .int()
      .min(0)
      .max(2 ** 40)
      .default(0),
    importHash: hex(/^0x(?!0{64})[\da-f]{64}$/i, "give the hash that quorate ledger prepare has written").optional(),
    codeBytesMax: z.int().min(CODE_BYTES_DEFAULT).max(CODE_BYTES_MAX).default(CODE_BYTES_DEFAULT),
    transactionGasMax: z.int().min(TRANSACTION_GAS_DEFAULT).max(TRANSACTION_GAS_MAX).default(TRANSACTION_GAS_DEFAULT),
    requiresChainId: z.boolean().default(true),
    minGasPrice: word.default(0n),
    feeRecipient: address.default(`0x${"0".repeat(40)}`),
    senders: z.array(address).optional(),
    deployers: z.array(address).optional(),
    historyBytes: z.int().min(1).optional(),
    emptyBlockSeconds: z
      .int()
      .min(1)
      .max(2 ** 24)
      .optional(),
    stake: stake.optional(),
  });
}

/**
 * Validates the settings for proof of stake, and returns the ledger's settings with the staking contract `Validators` added to
 * its initial accounts. The contract is given these settings in the first commit. If it refused one of them there, every replica
 * would stop, so this function checks them beforehand.
 */
function withContract(
  settings: LedgerSettings,
  stake: NonNullable<z.infer<ReturnType<typeof schema>>["stake"]>,
): LedgerSettings {
  const { candidates, code } = stake;
  const balance = candidates.reduce((sum, { amount }) => sum + amount, 0n);
  const supply = Object.values(settings.allocations).reduce((sum, each) => sum + each.balance, balance);
  const isRepeated = (field: "account" | "attester" | "key" | "name"): boolean =>
    new Set(candidates.map((each) => each[field])).size < candidates.length;
  const addresses = [stake.owner, ...candidates.flatMap(({ account, attester }) => [account, attester])];
  const remedies = Object.entries({
    "allocate less than 2^128 wei in all": supply > STAKED_SUPPLY_MAX,
    [`allocate nothing to ${VALIDATORS}`]: VALIDATORS in settings.allocations,
    "omit feeRecipient, because the fees go to the validators": BigInt(settings.feeRecipient) !== 0n,
    [`give a minGasPrice of at most ${GAS_PRICE_MAX}`]: settings.minGasPrice > GAS_PRICE_MAX,
    "give a periodSeconds of at most half of unbondingSeconds": 2 * stake.periodSeconds > stake.unbondingSeconds,
    "give a minStake from 1 to 2^128 - 1": stake.minStake === 0n || stake.minStake > STAKED_SUPPLY_MAX,
    "give each candidate at least minStake": candidates.some(({ amount }) => amount < stake.minStake),
    "lock for at most longestLockSeconds": candidates.some(({ lockSeconds }) => lockSeconds > stake.longestLockSeconds),
    "give each candidate its own name, account and keys": (["account", "attester", "key", "name"] as const).some(
      isRepeated,
    ),
    "do not use the zero address": addresses.some((each) => BigInt(each) === 0n),
  }).flatMap(([remedy, isNeeded]) => (isNeeded ? remedy : []));
  if (remedies.length > 0)
    throw new ConfigurationError("the stake of the ledger is invalid", [remedies.join(", and ")]);
  return {
    ...settings,
    feeRecipient: VALIDATORS,
    allocations: { ...settings.allocations, [VALIDATORS]: { balance, code } },
  };
}

/** Parses and validates the ledger's section of the genesis. Throws a `ConfigurationError` if it is invalid. */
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
  if (Object.values(data.allocations).some(({ code = "0x" }) => code.length / 2 - 1 > data.codeBytesMax))
    throw new ConfigurationError(`an allocation has more than ${data.codeBytesMax} bytes of code`, [
      "raise codeBytesMax",
    ]);
  if (data.importHash !== undefined && (data.stake !== undefined || Object.keys(data.allocations).length > 0))
    throw new ConfigurationError("a ledger with importHash begins with exactly the state of its dump", [
      "omit allocations, stake and --standard-contracts",
    ]);
  // A slash needs a true block with the number of the false one, and no block has a number below `firstBlock`.
  if (data.stake !== undefined && data.firstBlock !== 0)
    throw new ConfigurationError("a ledger with stake begins at block 0", ["omit firstBlock"]);
  return data.stake === undefined ? data : withContract(data, data.stake);
}
