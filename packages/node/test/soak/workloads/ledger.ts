// viem sends payments to random replicas, and repeats each until it has a receipt. Balances, nonces and fees must be exact.
import { deepStrictEqual } from "node:assert/strict";
import { pause } from "@quorate/test-kit";
import { plainViem } from "../../../../../services/ledger/test/programs/plain-viem.ts";
import { FUNDS, ledgerOf, Wallet } from "../../../../../services/ledger/test/wallet.ts";
import { Failure } from "../failure.ts";
import type { Soak, Workload } from "../soak.ts";
import { PROGRAMS } from "../users.ts";

const NAME = "ledger";
const SECRETS = [1, 2, 3];
const FEES = `0x${"fe".repeat(20)}` as const;
const GAS = 21_000;
const PAYMENTS_PER_CHECK = 20;
const MEAN_PAUSE_MS = 500;
const INTERNAL_ERROR = -32603;

export const LEDGER = ledgerOf(
  SECRETS.map((secret) => new Wallet(secret)),
  { feeRecipient: FEES, historyBytes: 500_000 },
);

type Viem = ReturnType<typeof plainViem>;

interface ViemError extends Error {
  readonly code?: unknown;
  readonly status?: number;
  /** Returns the first error in the chain of causes for which `test` returns true, or null. */
  walk(test: (cause: ViemError) => boolean): ViemError | null;
}

/**
 * Whether an injected fault can explain this error of the Ethereum client viem. That holds for internal errors, timeouts, HTTP
 * status 503, and failed connections, which viem reports as HTTP errors without a status. It also holds for status 408, which a
 * replica that was frozen can answer when it resumes.
 */
const isOfFault = ({ code, name, status = 503 }: ViemError): boolean =>
  code === INTERNAL_ERROR || name === "TimeoutError" || (name === "HttpRequestError" && [408, 503].includes(status));

export function ledger({ journal, replicas, rng }: Soak): Workload {
  const wallets = SECRETS.map((secret) => new Wallet(secret));
  const balances = new Map([...wallets.map(({ address }) => [address, FUNDS] as const), [FEES, 0n]]);
  const add = (address: Wallet["address"], wei: number) => balances.set(address, balances.get(address)! + BigInt(wei));

  /** Sends a request with viem, and repeats it until it has a result. Without a URL, each attempt goes to a random member. */
  const request = <T>(send: (viem: Viem) => Promise<T>, url?: string): Promise<T> =>
    journal.repeat(NAME, () => {
      const chosen = url ?? rng.pick(replicas.urls);
      return send(plainViem(chosen, PROGRAMS.token)).catch((error: ViemError) => {
        // A member that leaves refuses the user.
        const hasLeft = url === undefined && !replicas.urls.includes(chosen);
        throw new Failure("info", hasLeft || error.walk(isOfFault) ? "UNAVAILABLE" : error.name, error.message);
      });
    });

  async function pay(): Promise<void> {
    const from = rng.pick(wallets);
    const to = rng.pick(wallets).address;
    const value = rng.integer(1e6);
    const { hash, raw } = from.sign({ to, value, gas: GAS, price: 1 });
    const { status, transactionHash } = await request((viem) =>
      viem.sendRawTransactionSync({ serializedTransaction: raw }),
    );
    deepStrictEqual({ status, transactionHash }, { status: "success", transactionHash: hash });
    add(from.address, -value - GAS);
    add(to, value);
    add(FEES, GAS);
  }

  async function compare(place: string, url?: string): Promise<void> {
    const found = new Map<string, bigint>();
    for (const address of balances.keys())
      found.set(address, await request((viem) => viem.getBalance({ address }), url));
    const sum = [...found.values()].reduce((total, balance) => total + balance);
    deepStrictEqual({ place, sum, balances: found }, { place, sum: FUNDS * BigInt(wallets.length), balances });
    for (const { address, nonce } of wallets) {
      const count = await request((viem) => viem.getTransactionCount({ address }), url);
      deepStrictEqual({ place, address, nonce: count }, { place, address, nonce });
    }
  }

  return {
    name: NAME,
    async run() {
      for (let count = 1; !journal.isOver; count++) {
        await pay();
        if (count % PAYMENTS_PER_CHECK === 0) await compare("any replica");
        await pause(rng.exponential(MEAN_PAUSE_MS));
      }
    },
    check: ({ httpUrl, name }) => compare(name, httpUrl),
  };
}
