// Blocks, transactions and addresses as tables.
import type { ComponentChildren } from "preact";
import { t } from "../preferences.ts";
import { linkTo } from "../route.ts";
import { type Block, decimal, EVENT_NAMES, ether, type Receipt, revertText, type Transaction } from "./chain.ts";

const ROWS_MAX = 500;
const DIGITS_MAX = 2050;

type Row = readonly ComponentChildren[];

export const link = (find: string, text = find) => <a href={linkTo("ledger", { find })}>{text}</a>;
export const shortLink = (find: string) => link(find, `${find.slice(0, 10)}…${find.slice(-6)}`);
const timeOf = ({ timestamp }: Block<unknown>): string =>
  timestamp === "0x0" ? "" : new Date(1000 * Number(timestamp)).toLocaleString();
const bytes = (hex: string): string => (hex.length > DIGITS_MAX ? `${hex.slice(0, DIGITS_MAX)}…` : hex);

/** A titled table of at most `ROWS_MAX` rows. The first cell of each row is the row's heading. */
export function Table({
  title,
  columns,
  rows,
}: {
  readonly title: string;
  readonly columns?: readonly string[];
  readonly rows: readonly Row[];
}) {
  return (
    <section class="card scroll ledger">
      <h2>{title}</h2>
      <table class={columns === undefined ? undefined : "stacks"}>
        {columns !== undefined && (
          <thead>
            <tr>
              {columns.map((column) => (
                <th key={column} scope="col">
                  {column}
                </th>
              ))}
            </tr>
          </thead>
        )}
        <tbody>
          {rows.slice(0, ROWS_MAX).map(([heading, ...cells], row) => (
            <tr key={row}>
              <th scope="row" data-label={columns?.[0]}>
                {heading}
              </th>
              {cells.map((cell, column) => (
                <td key={column} data-label={columns?.[column + 1]}>
                  {cell}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > ROWS_MAX && (
        <p class="soft">
          {t(`The first ${ROWS_MAX} of ${rows.length}`, `共 ${rows.length} 条，显示前 ${ROWS_MAX} 条`)}
        </p>
      )}
    </section>
  );
}

export function BlockList({ blocks }: { readonly blocks: readonly Block[] }) {
  const columns = [t("Block", "区块"), t("Time", "时间"), t("Transactions", "交易"), "Gas", t("Hash", "哈希")];
  const rows = blocks.map((block) => [
    link(decimal(block.number)),
    timeOf(block),
    block.transactions.length,
    decimal(block.gasUsed),
    shortLink(block.hash),
  ]);
  return <Table title={t("Newest blocks", "最新区块")} columns={columns} rows={rows} />;
}

export function BlockView({ block }: { readonly block: Block<Transaction> }) {
  const facts = [
    [t("Hash", "哈希"), block.hash],
    [t("Time", "时间"), timeOf(block)],
    ["Gas", decimal(block.gasUsed)],
  ];
  const columns = [t("Hash", "哈希"), t("From", "发送方"), t("To", "接收方"), "Ether"];
  const rows = block.transactions.map(({ hash, from, to, value }) => [
    shortLink(hash),
    shortLink(from),
    to === null ? t("new contract", "新合约") : shortLink(to),
    ether(value),
  ]);
  return (
    <>
      <Table title={`${t("Block", "区块")} ${decimal(block.number)}`} rows={facts} />
      <Table title={t("Transactions", "交易")} columns={columns} rows={rows} />
    </>
  );
}

function statusOf(receipt: Receipt | null): string {
  if (receipt === null) return t("waits for earlier nonces", "等待更早的 nonce");
  if (receipt.failure === undefined) return t("succeeded", "成功");
  return `${t("failed", "失败")}: ${receipt.failure} ${revertText(receipt.revertReason ?? "")}`;
}

export function TransactionView({
  transaction,
  receipt,
}: {
  readonly transaction: Transaction;
  readonly receipt: Receipt | null;
}) {
  const { hash, blockNumber, from, to, value, nonce, input } = transaction;
  const recipient = to ?? receipt?.contractAddress;
  const facts = [
    [t("Hash", "哈希"), hash],
    [t("Status", "状态"), statusOf(receipt)],
    [t("Block", "区块"), blockNumber && link(decimal(blockNumber))],
    [t("From", "发送方"), link(from)],
    [to === null ? t("New contract", "新合约") : t("To", "接收方"), recipient && link(recipient)],
    ["Ether", ether(value)],
    ["Nonce", decimal(nonce)],
    ["Gas", receipt && decimal(receipt.gasUsed)],
    [t("Input", "输入"), bytes(input)],
  ];
  const events = (receipt?.logs ?? []).map(({ logIndex, address, topics, data }) => [
    decimal(logIndex),
    shortLink(address),
    topics.map((topic) => EVENT_NAMES[topic] ?? topic).join(" "),
    bytes(data),
  ]);
  const columns = ["#", t("Contract", "合约"), t("Topics", "主题"), t("Data", "数据")];
  return (
    <>
      <Table title={t("Transaction", "交易")} rows={facts} />
      {events.length > 0 && <Table title={t("Events", "事件")} columns={columns} rows={events} />}
    </>
  );
}

export function AddressView({
  address,
  balance,
  nonce,
  code,
}: Readonly<Record<"address" | "balance" | "nonce" | "code", string>>) {
  const facts = [
    [t("Address", "地址"), address],
    ["Ether", ether(balance)],
    ["Nonce", decimal(nonce)],
    ...(code === "0x" ? [] : [[t("Code", "代码"), bytes(code)]]),
  ];
  return <Table title={code === "0x" ? t("Account", "账户") : t("Contract", "合约")} rows={facts} />;
}
