// For the simulator: clients send payments out of order, twice, and in pairs with one nonce. In the end, the balances are those
// of the transactions that have a receipt, and each nonce has one of them.
import { type Exercise, type ExerciseContext, replyValue } from "@quorate/sim";
import { COUNTER, FUNDS, type Signed, Wallet } from "../wallet.ts";

export const wallets = (): Wallet[] => [1, 2, 3].map((secret) => new Wallet(secret));

interface Payment extends Signed {
  readonly from: Wallet;
  readonly to: string;
  readonly nonce: number;
  readonly value: number;
  isAcknowledged: boolean;
}

export function payments(context: ExerciseContext): Exercise {
  const senders = wallets();
  const recipients = [...senders.map(({ address }) => address), COUNTER];
  const sent: Payment[] = [];
  const counts = { executed: 0, parked: 0, "lost a race": 0 };
  return {
    counts,
    *run(client) {
      const { rng } = client;
      const from = rng.pick(senders);
      // A payment that is acknowledged during the read may come after it.
      const earlier = sent.filter((each) => each.from === from && each.isAcknowledged);
      const read = yield* client.read(["ETH.QUERY", "eth_getTransactionCount", `["${from.address}"]`]);
      if (read.kind !== "reply") return;
      const next = Number(JSON.parse(String(replyValue(read.reply))));
      if (earlier.some(({ nonce }) => nonce >= next))
        context.fail(`${from.address} has the nonce ${next} after a later one was acknowledged`);
      const fields = { nonce: next + rng.pick([0, 0, 1, 2]), to: rng.pick(recipients), value: context.unique() };
      const isRepeated = sent.length > 0 && rng.chance(0.2);
      const payment = isRepeated ? rng.pick(sent) : { ...fields, ...from.sign(fields), from, isAcknowledged: false };
      if (!isRepeated) sent.push(payment);
      const result = yield* client.command(["ETH.SEND", payment.raw, "PARK"], { expects: ["ETH"] });
      if (result.kind !== "reply") return;
      const status = result.reply.kind === "array" ? replyValue(result.reply.items[1]) : "error";
      if (status === "success" && payment.isAcknowledged) context.fail(`${payment.hash} ran twice`);
      payment.isAcknowledged ||= status === "success";
      if (status === "parked") counts.parked++;
      if (status === "error") counts["lost a race"]++;
    },
    check({ query, fail }) {
      const rpc = (method: string, parameter: unknown) =>
        JSON.parse(String(replyValue(query("ETH.QUERY", method, JSON.stringify([parameter])))));
      const executed = sent.filter(({ hash }) => rpc("eth_getTransactionReceipt", hash) !== null);
      counts.executed = executed.length;
      for (const payment of sent)
        if (payment.isAcknowledged && !executed.includes(payment))
          fail(`${payment.hash} was acknowledged, but has no receipt`);
      for (const address of recipients) {
        const own = executed.filter(({ from }) => from.address === address);
        const sum = (list: readonly Payment[]) => BigInt(list.reduce((total, { value }) => total + value, 0));
        const expected =
          (address === COUNTER ? 0n : FUNDS) - sum(own) + sum(executed.filter(({ to }) => to === address));
        if (BigInt(rpc("eth_getBalance", address)) !== expected) fail(`${address} does not have ${expected} wei`);
        const nonces = own.map(({ nonce }) => nonce).sort((left, right) => left - right);
        if (nonces.some((nonce, at) => nonce !== at)) fail(`${address} has used the nonces ${nonces}`);
      }
    },
  };
}
