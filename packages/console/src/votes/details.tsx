// One vote: its commands, its ballots, and the form for the signed-in voter.
//
// Keys do not sign here. The page comes from one replica, and a Byzantine replica could send a script that steals the key.
import { useSignal } from "@preact/signals";
import type { JsonWord, VoteWith } from "@quorate/client/api";
import type { ComponentChildren } from "preact";
import { request, run } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { t } from "../preferences.ts";

type Vote = VoteWith<JsonWord>;

interface Ballots {
  readonly user: string | null;
  readonly ballots: readonly { readonly voter: string; readonly weight: number; readonly value: JsonWord | null }[];
}

/**
 * Formats one word of a vote, such as an argument of its commands or a ballot, for display. A voter decides by this text, so the
 * function makes word boundaries and invisible characters visible.
 */
function printWord(word: JsonWord): string {
  if (typeof word === "object") return `<base64 ${word.base64}>`;
  if (/^[^\s"<\\\p{C}]+$/u.test(String(word))) return String(word);
  return JSON.stringify(word).replace(/\p{C}/gu, (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`);
}

const printCommands = (commands: Vote["onApproval"]): string =>
  commands.map((words) => words.map(printWord).join(" ")).join("\n");

const isKey = (voter: string): boolean => voter.startsWith("key:");

interface DetailsProps {
  readonly id: string;
  header(vote: Vote): ComponentChildren;
  onChange(): void;
}

export function Details({ id, header, onChange }: DetailsProps) {
  const path = `v1/votes/${encodeURIComponent(id)}`;
  const loaded = useRefreshed(id, () => Promise.all([request<Vote>(path), request<Ballots>(`${path}/ballots`)]));
  const refusal = useSignal("");
  const act = async (action: Promise<unknown>): Promise<void> => {
    refusal.value = await action.then(
      () => "",
      (error: Error) => error.message,
    );
    loaded.refresh();
    onChange();
  };
  const problem = refusal.value || loaded.problem;
  const alert = problem !== "" && (
    <p class="problem" role="alert">
      {problem}
    </p>
  );
  if (loaded.value === undefined) return <>{alert}</>;
  const [vote, voters] = loaded.value;
  const isOpen = vote.state === "open";
  const mayCancel = isOpen && vote.opener === (voters.user ?? "") && !vote.panel.startsWith("system:");
  return (
    <article class="card chosen">
      {header(vote)}
      <Terms vote={vote} />
      {isOpen && (
        <BallotForm
          vote={vote}
          voters={voters}
          cast={({ voter, value }) => void act(run("VOTE.CAST", id, voter, value))}
        />
      )}
      {alert}
      <BallotTable {...voters} rule={vote.rule} />
      {mayCancel && (
        <footer>
          <button type="button" class="danger" onClick={() => void act(run("VOTE.CANCEL", id))}>
            {t("Cancel the vote", "取消表决")}
          </button>
        </footer>
      )}
    </article>
  );
}

function Terms({ vote }: { readonly vote: Vote }) {
  const terms = [
    [t("Opened by", "发起人"), vote.opener],
    [t("Database", "数据库"), vote.database === 0 ? "" : String(vote.database)],
    [t("On approval", "通过时执行"), printCommands(vote.onApproval)],
    [t("On rejection or expiry", "否决或过期时执行"), printCommands(vote.onRejection)],
    [t("Result", "结果"), vote.result === null ? "" : printWord(vote.result)],
    [
      t("The commands were undone", "命令已撤销"),
      typeof vote.failure === "string" ? vote.failure : printCommands(vote.failure === null ? [] : [[vote.failure]]),
    ],
  ];
  return (
    <dl>
      {terms
        .filter(([, text]) => text !== "")
        .map(([name, text]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
    </dl>
  );
}

interface BallotFormProps {
  readonly vote: Vote;
  readonly voters: Ballots;
  cast(ballot: { readonly voter: string; readonly value: string }): void;
}

/**
 * The form with which the signed-in voter casts a ballot. In a cluster without users, it offers to vote as any voter of the
 * panel, except those that are identified by a public key and so must sign their ballots.
 */
function BallotForm({ vote, voters: { user, ballots }, cast }: BallotFormProps) {
  const chosen = useSignal("");
  const text = useSignal("");
  const missing = ballots.filter(({ value }) => value === null).map(({ voter }) => voter);
  const own = missing.filter((voter) => (user === null ? !isKey(voter) : voter === user));
  const voter = own.includes(chosen.value) ? chosen.value : own[0];
  if (voter === undefined) {
    if (!missing.some(isKey)) return null;
    return (
      <p class="soft">
        {t("A key signs on its own machine:", "密钥在持有者自己的机器上签名：")}{" "}
        <code>{`quorate vote cast ${vote.id} ${vote.rule === "approve" ? "yes" : "VALUE"} --key FILE`}</code>
      </p>
    );
  }
  const submit = (event: Event): void => {
    event.preventDefault();
    cast({ voter, value: vote.rule === "median" ? text.value.replace(/\s/g, "") : text.value });
  };
  const numbers =
    vote.length === 1
      ? t("Number", "数值")
      : t(`${vote.length} numbers, with commas`, `${vote.length} 个数值，以逗号分隔`);
  return (
    <form class="row" onSubmit={submit}>
      {user === null && (
        <label>
          {t("Vote as", "投票人")}
          <select value={voter} onChange={(event) => (chosen.value = event.currentTarget.value)}>
            {own.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      )}
      {vote.rule === "approve" ? (
        <>
          <button type="button" class="primary" onClick={() => cast({ voter, value: "yes" })}>
            {t("Vote yes", "赞成")}
          </button>
          <button type="button" onClick={() => cast({ voter, value: "no" })}>
            {t("Vote no", "反对")}
          </button>
        </>
      ) : (
        <>
          <label>
            {vote.rule === "median" ? numbers : t("Value", "取值")}
            <input required value={text.value} onInput={(event) => (text.value = event.currentTarget.value)} />
          </label>
          <button type="submit" class="primary">
            {t("Cast the ballot", "投票")}
          </button>
        </>
      )}
      <small class="soft">{t("A ballot cannot be changed.", "投票后不能更改。")}</small>
    </form>
  );
}

function BallotTable({ user, ballots, rule }: Ballots & Pick<Vote, "rule">) {
  const print = (value: JsonWord): string =>
    rule === "approve" ? t(printWord(value), value === "yes" ? "赞成" : "反对") : printWord(value);
  return (
    <div class="ballots">
      <table>
        <thead>
          <tr>
            <th>{t("Voter", "投票人")}</th>
            <th class="number">{t("Weight", "权重")}</th>
            <th>{t("Ballot", "选票")}</th>
          </tr>
        </thead>
        <tbody>
          {ballots.map(({ voter, weight, value }) => (
            <tr key={voter}>
              <th title={voter}>
                {voter} {voter === user && <span class="soft">{t("(you)", "（你）")}</span>}
              </th>
              <td class="number">{weight}</td>
              {value === null ? <td class="soft">–</td> : <td title={printWord(value)}>{print(value)}</td>}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
