import { useSignal } from "@preact/signals";
import { t } from "../preferences.ts";
import { memberName } from "../simulation/cluster.ts";
import type { Conductor } from "./playground.tsx";

const SHOWN = 5;

/** The form with which the user sends commands to a simulated member, and the list of the latest commands with their replies. */
export function Writes({ conductor: { act, player } }: { readonly conductor: Conductor }) {
  const member = useSignal(0);
  const text = useSignal("SET greeting hello");
  player.time.value;
  const run = player.simulation.value;
  const { members } = run;
  const chosen = (members.find(({ number }) => number === member.value) ?? members[0]!).number;
  const submit = (event: Event) => {
    event.preventDefault();
    if (text.value.trim() === "") return;
    act("write", chosen, text.value);
    player.play();
  };
  return (
    <>
      <form class="send" onSubmit={submit}>
        <select
          aria-label={t("Member", "成员")}
          value={chosen}
          onChange={(event) => (member.value = Number(event.currentTarget.value))}
        >
          {members.map(({ name, number }) => (
            <option key={name} value={number}>
              {name}
            </option>
          ))}
        </select>
        <input
          aria-label={t("Command", "命令")}
          spellcheck={false}
          value={text.value}
          onInput={(event) => (text.value = event.currentTarget.value)}
        />
        <button type="submit">{t("Send", "发送")}</button>
      </form>
      <ol class="sent-commands">
        {run.writes.slice(-SHOWN).map(({ action, reply }) => (
          <li key={`${action.at} ${action.text}`}>
            <code>
              {memberName(action.member)}&gt; {action.text}
            </code>
            <code class="soft">{reply === undefined ? "…" : reply === "" ? t("not accepted", "未接受") : reply}</code>
          </li>
        ))}
      </ol>
    </>
  );
}
