import { t } from "../preferences.ts";
import type { RunMember } from "../simulation/run.ts";
import type { Conductor } from "./playground.tsx";

/** The table of the simulated members, with the buttons that crash, isolate, add and remove them. */
export function Members({ conductor: { act, player } }: { readonly conductor: Conductor }) {
  player.time.value;
  const run = player.simulation.value;
  const { members, nextNumber } = run;
  const isSplit = members.some(({ group }) => group !== members[0]!.group);
  return (
    <>
      <table class="members">
        <tbody>
          {members.map((member) => (
            <tr key={member.name}>
              <th>{member.name}</th>
              <td>
                <span class={`dot ${{ ready: "good", waiting: "warn", down: "soft" }[member.state]}`}>
                  {stateText(member)}
                </span>
              </td>
              <td>
                <div>
                  {member.state === "down" ? (
                    <>
                      <button type="button" onClick={() => act("start", member.number)}>
                        {t("Start", "启动")}
                      </button>
                      <button type="button" onClick={() => act("erase", member.number)}>
                        {t("Start without disk", "丢盘启动")}
                      </button>
                    </>
                  ) : (
                    <>
                      <button type="button" onClick={() => act("crash", member.number)}>
                        {t("Crash", "崩溃")}
                      </button>
                      <button type="button" aria-pressed={member.group === 1} onClick={() => act("cut", member.number)}>
                        {isSplit && member.group === 1 ? t("Reconnect", "重新连接") : t("Cut off", "隔离")}
                      </button>
                      <button
                        type="button"
                        aria-pressed={run.isSlow(member.number)}
                        onClick={() => act("slow", member.number)}
                      >
                        {t("Slow disk", "慢磁盘")}
                      </button>
                    </>
                  )}
                  <button
                    type="button"
                    disabled={!run.canRemove(member.number)}
                    onClick={() => act("remove", member.number)}
                  >
                    {t("Remove", "移除")}
                  </button>
                </div>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <p>
        <button type="button" disabled={nextNumber === undefined} onClick={() => act("add", nextNumber!)}>
          {t("Add a member", "添加成员")}
        </button>
      </p>
    </>
  );
}

function stateText({ isLearner, state }: RunMember): string {
  if (isLearner && state !== "down") return t("catching up", "追赶中");
  if (state === "ready") return t("ready", "就绪");
  return state === "down" ? t("down", "宕机") : t("waiting", "等待中");
}
