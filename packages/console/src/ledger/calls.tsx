// The tree of the calls of a transaction, and the call at which it has failed.
import { t } from "../preferences.ts";
import { decimal, ether, type InnerCall, revertText } from "./chain.ts";
import { shortLink, Table } from "./views.tsx";

const INDENT_MAX = 16;
const REASON_CHARACTERS_MAX = 200;

/**
 * Returns the contract call in which a transaction's failure originated, or undefined if the transaction succeeded. If a call has
 * only passed on the revert of its last inner call, the search continues in that inner call.
 */
function originOf(root: InnerCall): InnerCall | undefined {
  if (root.error === undefined) return undefined;
  for (let call = root; ;) {
    const last = call.calls?.at(-1);
    if (last?.error === undefined || last.output !== call.output) return call;
    call = last;
  }
}

function* inOrder(root: InnerCall): Generator<readonly [call: InnerCall, depth: number]> {
  for (const waiting = [[root, 0] as readonly [InnerCall, number]]; waiting.length > 0;) {
    const [call, depth] = waiting.pop()!;
    yield [call, depth];
    for (const inner of call.calls?.toReversed() ?? []) waiting.push([inner, depth + 1]);
  }
}

export function Calls({ root }: { readonly root: InnerCall | string }) {
  if (typeof root === "string") return <p class="soft">{`${t("No trace", "无法跟踪")}: ${root}`}</p>;
  if (root.calls === undefined) return null;
  const origin = originOf(root);
  const rows = [...inOrder(root)].map(([call, depth]) => {
    const { type, to, value = "0x0", input, output = "", gasUsed, error } = call;
    const failure = `${error} ${revertText(output).slice(0, REASON_CHARACTERS_MAX)}`;
    const result = error === undefined ? t("succeeded", "成功") : failure;
    return [
      <span key="type" style={{ paddingLeft: `${Math.min(depth, INDENT_MAX)}em` }}>
        {depth > 0 ? `↳ ${type}` : type}
      </span>,
      to && shortLink(to),
      type.startsWith("CREATE") || input === "0x" ? "" : input.slice(0, 10),
      ether(value),
      decimal(gasUsed),
      call === origin ? <strong class="problem">{`${t("failed here", "在此失败")}: ${failure}`}</strong> : result,
    ];
  });
  const columns = [t("Call", "调用"), t("To", "接收方"), t("Function", "函数"), "Ether", "Gas", t("Result", "结果")];
  return <Table title={t("Calls", "调用")} columns={columns} rows={rows} />;
}
