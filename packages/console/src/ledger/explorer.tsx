// The explorer of the ledger. `#/ledger?find=…` names a block, a transaction or an address; without it, the page shows validators and new blocks.
import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { RequestError } from "../cluster/api.ts";
import { t } from "../preferences.ts";
import { linkTo, query } from "../route.ts";
import { Calls } from "./calls.tsx";
import { type Block, hexOf, type Receipt, read, readCalls, readStake, type Transaction } from "./chain.ts";
import { type Stake, Validators } from "./validators.tsx";
import { AddressView, BlockList, BlockView, TransactionView } from "./views.tsx";

const REFRESH_MS = 2_000;
const BLOCKS_SHOWN = 15;

/**
 * Loads the view of the block, transaction or address that `find` names, or the overview if `find` is empty. Returns undefined if
 * the ledger has no match.
 */
async function load(find: string): Promise<ComponentChildren> {
  if (find === "") {
    const [newest] = await read<[string]>(["blockNumber"]);
    const numbers = Array.from({ length: Math.min(BLOCKS_SHOWN, Number(newest) + 1) }, (_, at) => Number(newest) - at);
    const blocks = await read<(Block | null)[]>(
      ...numbers.map((at) => ["getBlockByNumber", hexOf(at), false] as const),
    );
    const stake = await readStake<Stake>();
    return (
      <>
        {stake !== undefined && <Validators stake={stake} />}
        <BlockList blocks={blocks.filter((block) => block !== null)} />
      </>
    );
  }
  if (/^0x[\da-f]{40}$/i.test(find)) {
    const calls = ["getBalance", "getTransactionCount", "getCode"].map((method) => [method, find, "latest"] as const);
    const [balance, nonce, code] = await read<[string, string, string]>(...calls);
    return <AddressView address={find} balance={balance} nonce={nonce} code={code} />;
  }
  const isHash = /^0x[\da-f]{64}$/i.test(find);
  if (isHash) {
    const [transaction, receipt] = await read<[Transaction | null, Receipt | null]>(
      ["getTransactionByHash", find],
      ["getTransactionReceipt", find],
    );
    if (transaction !== null)
      return (
        <>
          <TransactionView transaction={transaction} receipt={receipt} />
          {receipt !== null && <Calls root={await readCalls(find)} />}
        </>
      );
  } else if (!/^\d{1,14}$/.test(find)) return undefined;
  const [block] = await read<[Block<Transaction> | null]>(
    isHash ? ["getBlockByHash", find, true] : ["getBlockByNumber", hexOf(Number(find)), true],
  );
  return block === null ? undefined : <BlockView block={block} />;
}

export default function Explorer() {
  const find = query.value.get("find") ?? "";
  const shown = useSignal<{ readonly view: ComponentChildren } | undefined>(undefined);
  const problem = useSignal<Error | undefined>(undefined);
  useEffect(() => {
    let isOpen = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const refresh = async (): Promise<void> => {
      try {
        const view = document.hidden ? shown.peek()?.view : await load(find);
        if (isOpen) [shown.value, problem.value] = [{ view }, undefined];
      } catch (error) {
        if (isOpen) problem.value = error as Error;
      }
      if (isOpen && !isAbsent(problem.peek())) timer = setTimeout(refresh, REFRESH_MS);
    };
    shown.value = undefined;
    void refresh();
    return () => {
      isOpen = false;
      clearTimeout(timer);
    };
  }, [find]);
  const title = <h1>{t("Ledger", "账本")}</h1>;
  if (isAbsent(problem.value))
    return (
      <>
        {title}
        <p>
          {t("This cluster has no ledger. Start one with", "此集群没有账本。启动带账本的集群：")}{" "}
          <code>npm start -- --ledger</code>
        </p>
      </>
    );
  return (
    <>
      {title}
      <Search key={find} find={find} />
      {problem.value !== undefined && <p class="problem">{problem.value.message}</p>}
      {shown.value !== undefined &&
        (shown.value.view ?? (
          <p class="soft">
            {t("The ledger has no such block, transaction or address.", "账本中没有此区块、交易或地址。")}
          </p>
        ))}
    </>
  );
}

const isAbsent = (error: Error | undefined): boolean => error instanceof RequestError && error.code === "NOTFOUND";

function Search({ find }: { readonly find: string }) {
  const text = useSignal(find);
  const label = t("Block, hash or address", "区块号、哈希或地址");
  const submit = (event: Event): void => {
    event.preventDefault();
    location.hash = linkTo("ledger", { find: text.value.trim() });
  };
  return (
    <form class="ledger-search" onSubmit={submit}>
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={text}
        onInput={(event) => (text.value = event.currentTarget.value)}
      />
      <button type="submit">{t("Search", "搜索")}</button>
    </form>
  );
}
