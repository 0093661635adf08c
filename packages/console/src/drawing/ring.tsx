// The members in a circle, and the messages between them.

import { t } from "../preferences.ts";
import type { SceneMember, SceneMessage, Simulation } from "../simulation/scene.ts";
import { Canvas, type Surface } from "./canvas.tsx";

interface RingProps {
  readonly height: number;
  /**
   * Returns the simulation to draw. The function must also read the Preact signal that holds the simulated time, so that the
   * picture is redrawn as that time advances.
   */
  readonly simulation: () => Simulation;
}

const RADIUS = 22;
/**
 * The maximum number of members for which the picture of the cluster shows a short text below each member, such as its role or
 * the value that it stores. With more members, there is no space for these texts.
 */
const NOTES_MAX = 12;

export function Ring({ height, simulation }: RingProps) {
  const radius = height / 2 - RADIUS - 24;
  const draw = (surface: Surface) => {
    const { members, messages, now } = simulation();
    const isSplit = members.some(({ group }) => group !== members[0]!.group);
    const away = isSplit ? Math.min(46, surface.width / 2 - radius - RADIUS) : 0;
    const centers = members.map(({ group }, at) => {
      const angle = (2 * Math.PI * at) / members.length - Math.PI / 2;
      const x = surface.width / 2 + radius * Math.cos(angle) + (group === 0 ? -away : away);
      return { x, y: height / 2 - 6 + radius * Math.sin(angle) };
    });
    const size = Math.min(RADIUS, (Math.PI * radius) / members.length - 2);
    const hasNote = members.length <= NOTES_MAX;
    for (const message of messages) drawMessage(surface, message, centers, now);
    for (const [at, member] of members.entries()) drawMember(surface, member, { ...centers[at]!, size, hasNote });
  };
  return (
    <Canvas
      height={height}
      label={t("The members and the messages between them", "成员与它们之间的消息")}
      draw={draw}
    />
  );
}

interface Point {
  readonly x: number;
  readonly y: number;
}

function drawMessage(
  { colors, context }: Surface,
  message: SceneMessage,
  centers: readonly Point[],
  now: number,
): void {
  const { arrivesAt, from, hasCommands, sentAt, to } = message;
  const start = centers[from]!;
  const end = centers[to]!;
  const done = (now - sentAt) / (arrivesAt - sentAt);
  const length = Math.hypot(end.x - start.x, end.y - start.y) || 1;
  // Messages in opposite directions use parallel paths.
  const side = { x: (-(end.y - start.y) / length) * 4, y: ((end.x - start.x) / length) * 4 };
  context.globalAlpha = hasCommands ? 1 : 0.45;
  context.fillStyle = hasCommands ? colors.accent : colors.soft;
  context.beginPath();
  context.arc(
    start.x + (end.x - start.x) * done + side.x,
    start.y + (end.y - start.y) * done + side.y,
    hasCommands ? 4 : 2.5,
    0,
    7,
  );
  context.fill();
  context.globalAlpha = 1;
}

interface MemberPlace extends Point {
  readonly size: number;
  readonly hasNote: boolean;
}

function drawMember(
  { colors, context, font }: Surface,
  member: SceneMember,
  { hasNote, size, x, y }: MemberPlace,
): void {
  const color = { ready: colors.good, waiting: colors.warn, down: colors.soft }[member.state];
  context.beginPath();
  context.arc(x, y, size, 0, 7);
  context.fillStyle = colors.card;
  context.fill();
  context.lineWidth = member.isLeader === true ? 5 : 2;
  context.strokeStyle = color;
  context.setLineDash(member.state === "down" ? [3, 4] : []);
  context.stroke();
  context.setLineDash([]);
  context.textAlign = "center";
  context.textBaseline = "middle";
  context.fillStyle = member.state === "down" ? colors.soft : colors.ink;
  context.font = `600 ${Math.min(15, size)}px ${font}`;
  context.fillText(member.name, x, y + 1);
  if (!hasNote) return;
  context.font = `12px ${font}`;
  const roles = {
    follower: "",
    candidate: t("candidate", "候选者"),
    leader: t("leader", "领导者"),
  };
  const note = member.role === undefined ? member.note : roles[member.role];
  // Messages pass behind the note.
  const { width } = context.measureText(note);
  context.fillStyle = colors.card;
  context.fillRect(x - width / 2, y + RADIUS + 6, width, 13);
  context.fillStyle = colors.soft;
  context.fillText(note, x, y + RADIUS + 13);
}
