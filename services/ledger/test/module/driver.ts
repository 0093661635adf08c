// A machine with a ledger, and two funded wallets.
import { type Module, printReply } from "@quorate/machine";
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { readSettings } from "../../src/genesis.ts";
import { createLedgerModule } from "../../src/module/index.ts";
import { nativeRecover } from "../../src/recover.ts";
import { ledgerOf, type Signed, Wallet } from "../wallet.ts";

export function moduleFor(wallets: readonly Wallet[], settings: object = {}, recover = nativeRecover()): Module {
  return createLedgerModule(readSettings(ledgerOf(wallets, settings)), recover);
}

export class LedgerDriver extends Driver {
  readonly alice = new Wallet(1);
  readonly bob = new Wallet(2);

  constructor(settings: object = {}, options: DriveOptions = {}) {
    super({ ...options, modules: [moduleFor([new Wallet(1), new Wallet(2)], settings)] });
  }

  /**
   * Sends the transactions in one commit, with the command that the JSON-RPC server uses. Returns the status or the error of
   * each.
   */
  send(...transactions: readonly Pick<Signed, "raw">[]): readonly string[] {
    return this.commit(transactions.map(({ raw }) => ["ETH.SEND", raw, "PARK"])).map((reply) =>
      reply.kind === "array" ? JSON.parse(printReply(reply.items[1]!)) : printReply(reply),
    );
  }

  /** Advances the time by `ms`, and applies empty commits for as long as deadlines are due. */
  idle(ms = 0): void {
    this.time += ms;
    do this.commit([]);
    while (this.nextDeadline === this.time + 1);
  }

  /** Runs a JSON-RPC method as a query, and returns its result. Throws the text of an error reply. */
  // biome-ignore lint/suspicious/noExplicitAny: JSON
  rpc(method: string, ...parameters: readonly unknown[]): any {
    const words = ["ETH.QUERY", method, JSON.stringify(parameters)];
    for (let text = "", cursor: string[] = []; ;) {
      const reply = this.query([...words, ...cursor]);
      if (!("kind" in reply)) throw new Error("a deadline has passed");
      if (reply.kind === "bulk") return JSON.parse(text + reply.value);
      if (reply.kind !== "array") throw new Error(printReply(reply));
      const [part, ...next] = reply.items.map((item) => (item.kind === "bulk" ? item.value : ""));
      [text, cursor] = [text + part, next];
    }
  }

  balance(address: string, block: unknown = "latest"): bigint {
    return BigInt(this.rpc("eth_getBalance", address, block));
  }

  get height(): number {
    return Number(this.rpc("eth_blockNumber"));
  }

  /** The keys of the ledger's records, without their prefix. */
  get keys(): readonly string[] {
    return [...this.recordsOf("ledger")];
  }
}
