// Shows members as circles. The board looks for two quorums that accept different values, and shows them if they exist. Otherwise
// it shows the members that are down, or the two quorums that overlap least.
import { useSignal } from "@preact/signals";
import { t } from "../preferences.ts";
import { memberName } from "../simulation/cluster.ts";
import { findConflict, stakeOf, survivors, type Votes } from "./counterexample.ts";

export interface BoardProps {
  readonly stakes: readonly number[];
  readonly quorum: number;
  readonly byzantine?: number;
  /** The stake that is down. The board shows whether a quorum is left without it. */
  readonly crash?: number;
  readonly groups?: readonly (readonly number[])[];
  readonly isShrinking?: boolean;
}

const SIZE = 300;

export function QuorumBoard({
  byzantine = 0,
  crash = 0,
  groups,
  isShrinking = false,
  quorum: initial,
  stakes,
}: BoardProps) {
  const quorum = useSignal(initial);
  const total = stakeOf([...stakes.keys()], stakes);
  const votes: Votes = {
    stakes,
    quorum: quorum.value,
    byzantine,
    groups: groups ?? [[...stakes.keys()]],
    isShrinking,
  };
  const { closest, conflict, pairs } = findConflict(votes);
  const left = survivors(stakes, crash);
  const isStopped = crash > 0 && stakeOf(left, stakes) < quorum.value;
  const acceptedBy = (member: number): string => {
    if (conflict === undefined) return "";
    if (conflict.shared.includes(member)) return "x y";
    return conflict.left.includes(member) ? "x" : conflict.right.includes(member) ? "y" : "";
  };
  const overlapping = conflict === undefined && crash === 0 ? closest : undefined;
  const outlined = groups ?? (overlapping === undefined ? [] : [overlapping.left, overlapping.right]);
  const down = namesOf([...stakes.keys()].filter((member) => !left.includes(member)));
  const placeOf = (member: number): readonly [x: number, y: number] => {
    const angle = (2 * Math.PI * member) / stakes.length - Math.PI / 2;
    return [SIZE / 2 + 105 * Math.cos(angle), SIZE / 2 + 105 * Math.sin(angle)];
  };
  return (
    <div class="board">
      <svg
        viewBox={`0 0 ${SIZE} ${SIZE}`}
        role="img"
        aria-label={t("Members and the values that they accepted", "成员及其接受的值")}
      >
        {outlined.map((members, at) => (
          <polygon key={at} class={at === 0 ? "left" : "right"} points={members.flatMap(placeOf).join(" ")} />
        ))}
        {stakes.map((stake, member) => {
          const [x, y] = placeOf(member);
          const isShared = overlapping?.shared.includes(member) === true;
          const isDown = conflict === undefined && crash > 0 && !left.includes(member);
          const value = isDown ? "" : acceptedBy(member);
          return (
            <g key={member} class={isDown ? "down" : isShared ? "shared" : value.length > 1 ? "both" : value}>
              <circle cx={x} cy={y} r={20 + 2.5 * Math.min(6, stake)} />
              <text x={x} y={y - (value === "" ? 0 : 6)}>
                {memberName(member)}
                {stake > 1 ? ` · ${stake}` : ""}
              </text>
              {value !== "" && (
                <text class="value" x={x} y={y + 10}>
                  {value}
                </text>
              )}
            </g>
          );
        })}
      </svg>
      <div>
        {!isShrinking && (
          <label>
            {t(`Quorum: ${quorum.value} of ${total}`, `法定多数：${quorum.value}/${total}`)}
            <input
              type="range"
              min="1"
              max={total}
              value={quorum.value}
              onInput={(event) => (quorum.value = event.currentTarget.valueAsNumber)}
            />
          </label>
        )}
        {overlapping !== undefined && (
          <p>
            {t(
              `The blue quorum is ${namesOf(overlapping.left)}, and the orange one is ${namesOf(overlapping.right)}. They share ${namesOf(overlapping.shared)}.`,
              `蓝色的法定多数是 ${namesOf(overlapping.left)}，橙色的是 ${namesOf(overlapping.right)}。它们的共同成员是 ${namesOf(overlapping.shared)}。`,
            )}
          </p>
        )}
        <p class={conflict === undefined ? "good" : "bad"} aria-live="polite">
          {conflict === undefined
            ? t(
                `Safe: ${pairs} pairs of quorums were compared, and each pair shares a correct member.`,
                `安全：比较了 ${pairs} 对法定多数，每一对都共有一个正确成员。`,
              )
            : t(
                `Not safe: ${namesOf(conflict.left)} accept x, and ${namesOf(conflict.right)} accept y. Both clients are told that their value is stored.`,
                `不安全：${namesOf(conflict.left)} 接受 x，${namesOf(conflict.right)} 接受 y。两个客户端都被告知其值已存储。`,
              )}
        </p>
        {crash > 0 && (
          <p class={isStopped ? "bad" : "good"}>
            {isStopped
              ? t(
                  `Stopped: only ${namesOf(left)} are left, and they are no quorum.`,
                  `已停止：只剩 ${namesOf(left)}，不足法定多数。`,
                )
              : t(
                  `Goes on without ${down}: ${namesOf(left)} are a quorum.`,
                  `没有 ${down} 也能继续服务：${namesOf(left)} 构成法定多数。`,
                )}
          </p>
        )}
      </div>
    </div>
  );
}

function namesOf(members: readonly number[]): string {
  return members.map(memberName).join(", ");
}
