// The block graph: a column for each round, a row for each member, and a line for each vote.

import type { GraphBlock, GraphRound, SlotState } from "@quorate/client/api";
import { useRef } from "preact/hooks";
import { t } from "../preferences.ts";
import { Canvas, type Surface } from "./canvas.tsx";
import { votesFor } from "./votes.ts";

export interface ChosenSlot {
  readonly round: number;
  readonly author: number;
}

interface BlockGraphProps {
  readonly names: readonly string[];
  /** Returns the rounds to draw. It must read the signals on which they depend, so that the graph is redrawn when those change. */
  readonly rounds: () => readonly GraphRound[];
  /** The number of open rounds. Default: 1. */
  readonly window?: number;
  readonly chosen: ChosenSlot | undefined;
  readonly onChoose: (slot: ChosenSlot) => void;
}

const LEFT = 44;
const TOP = 26;
const COLUMN = 62;
/** The width of a round's column for large clusters, in pixels. With it, 60 rounds fit on a page. */
const NARROW_COLUMN = 13;
/** The width of a round's column with a window, where a vote can come many rounds after its block. */
const WINDOW_COLUMN = 16;

export function BlockGraph({ chosen, names, onChoose, rounds, window = 1 }: BlockGraphProps) {
  const row = names.length > 9 ? 26 : 46;
  const column = names.length > 9 ? NARROW_COLUMN : window > 1 ? WINDOW_COLUMN : COLUMN;
  const shown = useRef<readonly GraphRound[]>([]);
  const draw = (surface: Surface) => {
    const columns = Math.floor((surface.width - LEFT) / column);
    shown.current = withoutLinger(rounds(), window).slice(-columns);
    drawGraph(surface, { rounds: shown.current, names, row, column, chosen, window });
  };
  const pick = (x: number, y: number) => {
    const round = shown.current[Math.floor((x - LEFT) / column)]?.round;
    const author = Math.floor((y - TOP) / row);
    if (round !== undefined && author >= 0 && author < names.length) onChoose({ round, author });
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key];
    const last = shown.current.at(-1);
    if (step === undefined || last === undefined) return;
    event.preventDefault();
    const from = chosen ?? { round: last.round, author: 0 };
    const round = Math.min(last.round, Math.max(shown.current[0]!.round, from.round + step[0]!));
    onChoose({ round, author: (from.author + step[1]! + names.length) % names.length });
  };
  return (
    <Canvas
      height={TOP + names.length * row + 6}
      label={t(
        "Block graph. Arrow keys choose a slot; the text below explains it.",
        "区块图。方向键选择槽位；下方文字给出解释。",
      )}
      draw={draw}
      onPick={pick}
      onKeyDown={onKeyDown}
    />
  );
}

/** With a window, rounds continue for a second after the last command. These empty rounds must not push it out of the picture. */
function withoutLinger(rounds: readonly GraphRound[], window: number): readonly GraphRound[] {
  const last = rounds.findLastIndex(({ blocks }) => blocks.some((block) => block !== null && block.commands > 0));
  return window === 1 || last < 0 ? rounds : rounds.slice(0, last + 2 * window);
}

interface Picture {
  readonly window: number;
  readonly rounds: readonly GraphRound[];
  readonly names: readonly string[];
  readonly row: number;
  readonly column: number;
  readonly chosen: ChosenSlot | undefined;
}

export function drawGraph(surface: Surface, { chosen, column, names, rounds, row, window }: Picture): void {
  const { colors, context, font } = surface;
  const size = Math.min(13, row / 2 - 4, column / 2 - 2);
  const xOf = (at: number) => LEFT + (at + 0.5) * column;
  const yOf = (author: number) => TOP + (author + 0.5) * row;
  context.font = `600 13px ${font}`;
  context.textBaseline = "middle";
  context.textAlign = "center";
  context.fillStyle = colors.ink;
  for (const [author, name] of names.entries()) context.fillText(name, 18, yOf(author));
  context.font = `11px ${font}`;
  context.fillStyle = colors.soft;
  for (const [at, { round }] of rounds.entries())
    if (column === COLUMN || round % 5 === 0) context.fillText(String(round), xOf(at), 12);

  // Votes for the chosen block stand out. Without a choice, all votes are equal.
  const votes = new Path2D();
  const chosenVotes = new Path2D();
  for (const [at, { blocks, round }] of rounds.entries()) {
    for (const [author, block] of blocks.entries()) {
      const isChosen = chosen?.round === round && chosen.author === author;
      // The votes for all empty blocks of a window would fill the picture.
      if (window > 1 && !isChosen && block?.commands === 0) continue;
      const path = isChosen ? chosenVotes : votes;
      for (const vote of votesFor(rounds, at, author, window)) {
        path.moveTo(xOf(at + vote.round - round) - size, yOf(vote.author));
        path.lineTo(xOf(at) + size, yOf(author));
      }
    }
  }
  context.globalAlpha = 0.3;
  context.strokeStyle = colors.soft;
  context.lineWidth = 1;
  // In a narrow column, the votes of many members would cover each other.
  if (column > NARROW_COLUMN) context.stroke(votes);
  context.globalAlpha = 1;
  context.strokeStyle = colors.accent;
  context.lineWidth = 2;
  context.stroke(chosenVotes);
  for (const [at, { blocks, riders, round, slots }] of rounds.entries()) {
    for (const [author, block] of blocks.entries()) {
      const box = { x: xOf(at) - size, y: yOf(author) - size, size: 2 * size };
      if (block !== null) drawBlock(surface, box, block, slots[author] ?? (block.isOrdered ? "empty" : "open"));
      else if (slots[author] === "skipped") drawSkipped(surface, box);
      const rider = riders.find((each) => each.author === author);
      if (rider !== undefined) {
        const corner = { x: box.x - 0.6 * size, y: box.y - 0.6 * size, size: 1.55 * size, isRound: true };
        drawBlock(surface, corner, rider, rider.slot ?? (rider.isOrdered ? "empty" : "open"));
      }
      if (chosen?.round !== round || chosen.author !== author) continue;
      context.strokeStyle = colors.accent;
      context.lineWidth = 2;
      context.strokeRect(box.x - 4, box.y - 4, box.size + 8, box.size + 8);
    }
  }
}

interface Box {
  readonly x: number;
  readonly y: number;
  readonly size: number;
  readonly isRound?: boolean;
}

/**
 * Draws one block of the graph as a square, or a rider as a circle. The shape is filled once the block has its place in the log,
 * with a stronger colour if the block has commands than if it is empty.
 */
function drawBlock(
  { colors, context, font }: Surface,
  { isRound, size, x, y }: Box,
  { commands, isOrdered }: GraphBlock,
  state: SlotState,
): void {
  const isDecided = state !== "open" && (state !== "skipped" || (isOrdered && commands > 0));
  context.beginPath();
  context.roundRect(x, y, size, size, isRound ? size / 2 : 4);
  context.fillStyle = colors.card;
  context.fill();
  if (isDecided) {
    context.globalAlpha = commands > 0 ? 1 : 0.3;
    context.fillStyle = colors.good;
    context.fill();
    context.globalAlpha = 1;
  }
  context.strokeStyle = state === "skipped" ? colors.bad : isDecided ? colors.good : colors.soft;
  context.lineWidth = 1.5;
  context.stroke();
  if (commands === 0 || size < 20) return;
  context.fillStyle = isDecided ? colors.card : colors.ink;
  context.font = `600 12px ${font}`;
  context.fillText(String(commands), x + size / 2, y + size / 2 + 1);
}

function drawSkipped({ colors, context }: Surface, { size, x, y }: Box): void {
  const inset = size * 0.32;
  context.strokeStyle = colors.bad;
  context.lineWidth = 1.5;
  context.beginPath();
  context.moveTo(x + inset, y + inset);
  context.lineTo(x + size - inset, y + size - inset);
  context.moveTo(x + size - inset, y + inset);
  context.lineTo(x + inset, y + size - inset);
  context.stroke();
}
