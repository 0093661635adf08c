// Computes the seats that an attacker gets from a selection by stake. The honest candidates have equal weights, and the attacker
// splits its own weight into candidates of about that size.
import { UsageError } from "../base/exit-code.ts";
import { columns } from "../base/text.ts";

export interface TakeoverRequest {
  /** The attacker's share of the total weight of all candidates for a seat, in percent. */
  readonly percent: number;
  readonly honest: number;
  readonly seats: number;
}

export interface Takeover extends TakeoverRequest {
  /**
   * The result if the seats go to the candidates with the highest weight: the number of seats that the attacker is sure to get,
   * and their share of all seats.
   */
  readonly heaviest: { readonly seats: number; readonly share: number };
  /**
   * The attacker's chances if a lottery assigns the seats. `chance` is the probability that the attacker gets a third of the
   * seats in one draw. `chanceWithSeats` is the same probability if the attacker already holds its expected number of seats. That
   * probability is higher, because the draw is computed from secrets that the members reveal, and each of the attacker's members
   * can change the result by withholding its secret.
   */
  readonly lottery: { readonly chance: number; readonly chanceWithSeats: number };
}

export function planTakeover(request: TakeoverRequest): Takeover {
  const { honest, percent, seats } = request;
  if (seats < 4 || honest < seats) throw new UsageError("give at least 4 --members, and at least as many --candidates");
  // The attacker's weight, in units of one honest candidate's weight.
  const weight = (honest * percent) / (100 - percent);
  const won = Math.min(seats, Math.ceil(weight) - 1);
  const chance = chanceOfThird(Math.round(weight), honest, seats);
  const tries = 2 ** Math.round((seats * percent) / 100);
  return {
    ...request,
    heaviest: { seats: won, share: won / seats },
    lottery: { chance, chanceWithSeats: 1 - (1 - chance) ** tries },
  };
}

/**
 * Returns the probability that an attacker with `own` candidates gets at least a third of the seats in one lottery draw. It
 * assumes that all candidates have the same weight, so that every set of winners is equally likely.
 */
function chanceOfThird(own: number, honest: number, seats: number): number {
  let chance = 0;
  for (let won = Math.ceil(seats / 3); won <= Math.min(own, seats); won++)
    chance += Math.exp(logChoices(own, won) + logChoices(honest, seats - won) - logChoices(own + honest, seats));
  return Math.min(1, chance);
}

function logChoices(all: number, chosen: number): number {
  let sum = 0;
  for (let at = 0; at < chosen; at++) sum += Math.log((all - at) / (at + 1));
  return sum;
}

const inPercent = (share: number): string =>
  share > 0 && share < 0.0005 ? "< 0.1 %" : `${(100 * share).toFixed(1)} %`;

export function printTakeover({ heaviest, honest, lottery, percent, seats }: Takeover): string {
  return [
    `An attacker has ${percent} % of the weight, and ${honest} honest candidates share the rest equally.`,
    `With a third of the ${seats} seats, the attacker can stop the cluster or split it.`,
    "",
    ...columns([
      ["selection", "chance of a third", ""],
      ["heaviest", inPercent(3 * heaviest.seats >= seats ? 1 : 0), `the attacker gets ${heaviest.seats} seats`],
      ["lottery", inPercent(lottery.chance), "in each period"],
      ["", inPercent(lottery.chanceWithSeats), "at most, if its members withhold their secrets"],
    ]),
    "",
  ].join("\n");
}
