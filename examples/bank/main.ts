// Tellers move money between accounts through different replicas, while an auditor adds the balances and a replica is killed.
import assert from "node:assert/strict";
import { cmd, connect } from "@quorate/client";
import { createLocalCluster, openServers } from "quorate";

const ACCOUNTS = ["ann", "bob", "cy", "di"].map((name) => `account:${name}`);
const DEPOSIT = 100;
const TRANSFERS_PER_TELLER = 50;
const AUDITS_MIN = 20;

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const urls = cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`);
const auditor = connect(urls);
await auditor.pipeline(ACCOUNTS.map((account) => cmd.set(account, DEPOSIT)));

let audits = 0;
let isKilled = false;

/** Runs one teller, which makes random transfers. Returns the number of transfers for which the source account had enough money. */
async function runTeller(teller: number): Promise<number> {
  const client = connect([...urls.slice(teller), ...urls.slice(0, teller)]);
  let paid = 0;
  for (let turn = 0; paid < TRANSFERS_PER_TELLER || audits < AUDITS_MIN; turn++) {
    if (teller === 0 && paid === TRANSFERS_PER_TELLER / 2 && !isKilled) {
      isKilled = true;
      await cluster.kill(0);
      console.log("A replica is killed.");
    }
    const [from, to] = [turn, turn + teller + 1].map((at) => ACCOUNTS[at % ACCOUNTS.length]!) as [string, string];
    const amount = 1 + Math.floor(Math.random() * DEPOSIT);
    // If another teller changes the account in between, the client calls the function again.
    const replies = await client.update([from], async (view) => {
      if (Number(await view.get(from)) < amount) return undefined;
      return [cmd.decrby(from, amount), cmd.incrby(to, amount), cmd.rpush("journal", `${from} ${to} ${amount}`)];
    });
    if (replies !== undefined) paid += 1;
  }
  await client.close();
  return paid;
}

/**
 * Checks that the sum of all balances is unchanged and that none is negative, and returns the balances. One `MGET` reads all
 * accounts at the same moment.
 */
async function audit(): Promise<number[]> {
  const balances = (await auditor.mget(...ACCOUNTS)).map(Number);
  assert.equal(sum(balances), ACCOUNTS.length * DEPOSIT);
  assert.ok(balances.every((balance) => balance >= 0));
  return balances;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

console.log(`${urls.length} tellers pay at least ${TRANSFERS_PER_TELLER} transfers each.`);
let isOpen = true;
const tellers = Promise.all(urls.map((_, teller) => runTeller(teller))).finally(() => (isOpen = false));
for (; isOpen; audits++) await audit();
const paid = sum(await tellers);
console.log(`${paid} transfers were paid. Each of ${audits} audits found the sum ${ACCOUNTS.length * DEPOSIT}.`);

const journal = await auditor.lrange("journal", 0, -1);
assert.equal(journal.length, paid);
assert.ok(paid >= urls.length * TRANSFERS_PER_TELLER);
const replayed = new Map(ACCOUNTS.map((account) => [account, DEPOSIT]));
for (const [from = "", to = "", amount] of journal.map((line) => line.split(" "))) {
  replayed.set(from, replayed.get(from)! - Number(amount));
  replayed.set(to, replayed.get(to)! + Number(amount));
}
assert.deepEqual(await audit(), [...replayed.values()]);
console.log("The journal has each paid transfer once, and gives the same balances.");

await auditor.close();
await cluster.close();
