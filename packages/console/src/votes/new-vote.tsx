// Opens a vote that approves or rejects, on an existing panel or on a new one.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { run } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { wordsOf } from "../command-line/words.ts";
import { t } from "../preferences.ts";

const HOUR_MS = 3_600_000;

async function loadPanels(): Promise<readonly string[]> {
  return ((await run("PANEL.LIST")) as readonly string[]).filter((name) => !name.startsWith("system:"));
}

/** Opens the vote that the form describes, after creating its panel if the form names voters. Returns the id of the vote. */
async function open(form: HTMLFormElement): Promise<string> {
  const data = new FormData(form);
  const field = (name: string): string => String(data.get(name) ?? "");
  const branch = (keyword: string): readonly JsonWord[] => {
    const commands = field(keyword).split("\n").map(wordsOf);
    const words = commands.flatMap((each) => (each.length === 0 ? [] : [each.length, ...each]));
    return words.length === 0 ? [] : [keyword, ...words];
  };
  const panel = field("panel");
  const voters = field("voters").match(/[^\s,]+/g);
  const terms = [
    ...[field("subject"), Math.round(HOUR_MS * Number(field("hours")))],
    ...(field("threshold") === "" ? [] : ["THRESHOLD", field("threshold")]),
    ...branch("THEN"),
    ...branch("ELSE"),
  ];
  if (voters !== null) {
    // The list has only the first panels, and PANEL.SET would replace the voters of another one.
    if ((await run("PANEL.GET", panel)) !== null)
      throw new Error(t(`the panel ${panel} exists; leave the voters empty`, `表决组 ${panel} 已存在；请将投票人留空`));
    await run("PANEL.SET", panel, "VOTERS", ...voters);
  }
  return String(await run("VOTE.OPEN", panel, ...terms));
}

interface NewVoteProps {
  onOpened(id: string): void;
  onCancel(): void;
}

export function NewVote({ onCancel, onOpened }: NewVoteProps) {
  const { refresh, value: panels = [] } = useRefreshed("panels", loadPanels);
  const panel = useSignal("");
  const problem = useSignal("");
  const isBusy = useSignal(false);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    isBusy.value = true;
    await open(form).then(onOpened, (error: Error) => (problem.value = error.message));
    isBusy.value = false;
    refresh();
  };
  return (
    <form
      class="card row new-vote"
      onSubmit={(event) => {
        event.preventDefault();
        void submit(event.currentTarget);
      }}
    >
      <label class="whole">
        {t("Subject", "主题")}
        <input name="subject" required placeholder="ship 1.4" />
      </label>
      <label>
        {t("Panel", "表决组")}
        <input
          name="panel"
          required
          list="panels"
          autocomplete="off"
          placeholder="release"
          onInput={(event) => (panel.value = event.currentTarget.value)}
        />
      </label>
      <datalist id="panels">
        {panels.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <label>
        {t("Voters, if it is new", "投票人（仅限新表决组）")}
        <input name="voters" disabled={panels.includes(panel.value)} placeholder="ann bob cy=2" />
      </label>
      <label>
        {t("Threshold", "阈值")}
        <select name="threshold">
          <option value="">{t("default", "默认")}</option>
          <option value="MAJORITY">{t("majority", "过半数")}</option>
          <option value="TWOTHIRDS">{t("two thirds", "三分之二")}</option>
          <option value="ALL">{t("all", "全体")}</option>
        </select>
      </label>
      <label>
        {t("Hours until the deadline", "距截止的小时数")}
        <input name="hours" type="number" required min={0.01} step="any" defaultValue="24" />
      </label>
      <label class="half">
        {t("Commands on approval, one on each line", "通过时执行的命令，每行一条")}
        <textarea name="THEN" rows={2} spellcheck={false} placeholder="SET version 1.4" />
      </label>
      <label class="half">
        {t("Commands on rejection or expiry", "否决或过期时执行的命令")}
        <textarea name="ELSE" rows={2} spellcheck={false} />
      </label>
      {problem.value !== "" && (
        <p class="problem whole" role="alert">
          {problem.value}
        </p>
      )}
      <button type="submit" class="primary" disabled={isBusy.value}>
        {t("Open the vote", "发起表决")}
      </button>
      <button type="button" onClick={onCancel}>
        {t("Cancel", "取消")}
      </button>
    </form>
  );
}
