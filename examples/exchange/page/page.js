// The page uses only Ethereum's JSON-RPC, as it would on any other chain.
import { createWalletClient, custom, formatUnits, maxUint256, parseEther } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { localhost } from "viem/chains";
import { Connection, callOf } from "../../shared/connection.ts";

const POINTS = 120;
const BLOCKS = 400n;
const VARIABLE_RATE = 2;
const ask = async (path, body) => (await fetch(path, body && { method: "POST", body })).json();
const { aave, gold, isGoldFirst, key, pair, router, usd } = await ask("settings");
const ledger = new Connection([`${location.origin}/eth`], localhost.id);
const element = (id) => document.getElementById(id);
const show = (id, text, className = "") => Object.assign(element(id), { textContent: text, className });
const print = (amount, decimals = 18) =>
  Number(formatUnits(amount, decimals)).toLocaleString("en", { maximumFractionDigits: 2 });

const builtIn = privateKeyToAccount(key);
let user = { name: "Test account", address: builtIn.address, send: (call) => ledger.attempt(builtIn, call) };

async function connect() {
  if (window.ethereum === undefined) throw new Error("This browser has no wallet.");
  const chain = { ...localhost, name: "Quorate example", rpcUrls: { default: { http: ledger.urls } } };
  const wallet = createWalletClient({ chain, transport: custom(window.ethereum) });
  const [address] = await wallet.requestAddresses();
  await wallet.switchChain(chain).catch(() => wallet.addChain({ chain }));
  await ask("fund", address);
  const send = async (call) => ledger.receipt(await wallet.sendTransaction({ ...call, account: address }));
  user = { name: "Wallet", address, send };
  return "The wallet is connected, and has test tokens.";
}

/** The call first runs without a transaction, so that a refusal costs nothing. */
async function send(call, refusal) {
  await ledger.client.call({ ...call, account: user.address }).catch((error) => {
    if (/revert/i.test(error.message)) throw new Error(refusal);
  });
  const start = performance.now();
  const { blockNumber, status } = await user.send(call);
  if (status !== "success") throw new Error(refusal);
  return `final in block ${blockNumber}, after ${Math.round(performance.now() - start)} ms.`;
}

async function approve(token, { address }, amount) {
  if ((await ledger.read(token, "allowance", user.address, address)) < amount)
    await send(callOf(token, "approve", address, maxUint256), "The approval has failed.");
}

async function quote() {
  const [from, to, symbol] = element("token").value === "GOLD" ? [gold, usd, "USD"] : [usd, gold, "GOLD"];
  const amount = parseEther(element("amount").value);
  const path = [from.address, to.address];
  const [, output] = await ledger.read(router, "getAmountsOut", amount, path);
  show("quote", `${print(output)} ${symbol}`);
  return { from, amount, path, least: (output * 99n) / 100n };
}

async function swap() {
  const { amount, from, least, path } = await quote();
  await approve(from, router, amount);
  const call = callOf(router, "swapExactTokensForTokens", amount, least, path, user.address, maxUint256);
  return `The swap is ${await send(call, "The balance is too low, or the price has moved.")}`;
}

async function borrow() {
  const [deposit, loan] = ["deposit", "loan"].map((id) => parseEther(element(id).value));
  await approve(gold, aave, deposit);
  if (deposit > 0n) await send(callOf(aave, "supply", gold.address, deposit, user.address, 0), "Deposit less GOLD.");
  const call = callOf(aave, "borrow", usd.address, loan, VARIABLE_RATE, 0, user.address);
  return `The loan is ${await send(call, "Aave lends at most 75 % of the deposit, while it has USD.")}`;
}

async function repay() {
  await approve(usd, aave, maxUint256 / 2n);
  const call = callOf(aave, "repay", usd.address, maxUint256, VARIABLE_RATE, user.address);
  return `The repayment is ${await send(call, "There is no loan, or the balance of USD is too low.")}`;
}

async function drawChart() {
  const block = await ledger.client.getBlockNumber();
  const fromBlock = block > BLOCKS ? block - BLOCKS : 0n;
  const logs = await ledger.client.getContractEvents({ ...pair, eventName: "Sync", fromBlock });
  const prices = logs
    .slice(-POINTS)
    .map(({ args }) => (Number(args.reserve1) / Number(args.reserve0)) ** (isGoldFirst ? 1 : -1));
  const low = Math.min(...prices) - 1;
  const high = Math.max(...prices) + 1;
  const points = prices.map((price, at) => [
    (580 * at) / (prices.length - 1),
    15 + (200 * (high - price)) / (high - low),
  ]);
  element("line").setAttribute("d", `M${points.join("L")}`);
  element("area").setAttribute("d", `M${points.join("L")}V215H0Z`);
  for (const [at, label] of document.querySelectorAll("text").entries())
    label.textContent = Math.round(high - (at * (high - low)) / 2).toLocaleString("en");
  show("price", prices.at(-1).toLocaleString("en", { minimumFractionDigits: 2, maximumFractionDigits: 2 }));
  show("block", `block ${block}`);
}

async function showAccount() {
  const { address, name } = user;
  const [held, cash] = await Promise.all([gold, usd].map((token) => ledger.read(token, "balanceOf", address)));
  const [deposit, debt, , , , health] = await ledger.read(aave, "getUserAccountData", address);
  show("account", `${name} ${address.slice(0, 6)}…${address.slice(-4)}`);
  show("balances", `${print(held)} GOLD · ${print(cash)} USD`);
  const loan = `Debt ${print(debt, 8)} USD, deposit ${print(deposit, 8)} USD, health ${print(health)}.`;
  show("position", debt === 0n ? "No loan." : loan);
}

let shownValidators = "";

async function showValidators() {
  const validators = await ask("validators");
  if (JSON.stringify(validators) === shownValidators) return;
  shownValidators = JSON.stringify(validators);
  const make = (tag, fields) => Object.assign(document.createElement(tag), fields);
  const items = validators.map(({ name, state }) => {
    const item = make("li");
    const verb = state === "killed" ? "Start" : "Kill";
    const onclick = () => ask(verb.toLowerCase(), name).then(showValidators);
    const button = make("button", { textContent: `${verb} ${name}`, className: "plain", onclick });
    item.append(make("b", { textContent: name }), make("span", { textContent: state, className: state }), button);
    return item;
  });
  element("validators").replaceChildren(...items);
}

const refresh = () => Promise.allSettled([drawChart(), showAccount(), quote()]);

/** One action at a time, because an account has one next nonce. */
const action = (act) => async (event) => {
  event.preventDefault();
  const buttons = document.querySelectorAll("form button, #connect");
  for (const button of buttons) button.disabled = true;
  show("status", "Waiting for a quorum…");
  const result = await act().then(
    (text) => [text, "done"],
    (error) => [error.shortMessage ?? error.message, "failed"],
  );
  await refresh();
  show("status", ...result);
  for (const button of buttons) button.disabled = false;
};

element("swap").onsubmit = action(swap);
element("lend").onsubmit = action(borrow);
element("repay").onclick = action(repay);
element("connect").onclick = action(connect);
element("swap").oninput = () => quote().catch(() => show("quote", "nothing"));
for (const step of [refresh, showValidators]) {
  const repeat = () => Promise.allSettled([step()]).then(() => setTimeout(repeat, 700));
  void repeat();
}
