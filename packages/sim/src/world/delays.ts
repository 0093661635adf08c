// How long frames take from one member to another.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Rng } from "../rng.ts";

/** A model of the one-way delay of frames between two members. */
export type DelayModel =
  /** Every frame takes exactly `ms`, so rounds and latencies can be counted in multiples of this delay. */
  | { readonly kind: "constant"; readonly ms: Millis }
  /** The delay is uniformly distributed between `from` and `to`. */
  | { readonly kind: "even"; readonly from: Millis; readonly to: Millis }
  /**
   * The delay is `base` plus an exponentially distributed time with the given `mean`, so most frames are fast and some are very
   * late.
   */
  | { readonly kind: "tail"; readonly base: Millis; readonly mean: Millis }
  /**
   * The delay depends on the locations of the two members. `places` has the location of each member, `matrix` has the delays
   * between locations, and `jitter` is the largest fraction that is added at random.
   */
  | {
      readonly kind: "places";
      readonly places: readonly number[];
      readonly matrix: readonly (readonly Millis[])[];
      readonly jitter: number;
    };

/** The delays within one rack, which are well below a millisecond. */
export const LAN: DelayModel = { kind: "even", from: 0.1, to: 0.5 };

/** The delays between members that lie on a line, at these distances from its start. */
export function onLine(distances: readonly Millis[]): DelayModel {
  const matrix = distances.map((from) => distances.map((to) => Math.max(0.3, Math.abs(from - to))));
  return { kind: "places", places: [...distances.keys()], matrix, jitter: 0.1 };
}

/** Draws the delay of one frame from the model. */
export function drawDelay(model: DelayModel, from: AuthorIndex, to: AuthorIndex, rng: Rng): Millis {
  switch (model.kind) {
    case "constant":
      return model.ms;
    case "even":
      return model.from + (model.to - model.from) * rng.next();
    case "tail":
      return model.base + rng.exponential(model.mean);
    case "places": {
      const base = between(model.places, model.matrix, from, to);
      return base * (1 + model.jitter * rng.next());
    }
  }
}

/** Returns the mean one-way delay between two members. It is the unit δ in which latencies are reported. */
export function typicalDelay(model: DelayModel): Millis {
  switch (model.kind) {
    case "constant":
      return model.ms;
    case "even":
      return (model.from + model.to) / 2;
    case "tail":
      return model.base + model.mean;
    case "places": {
      let total = 0;
      let links = 0;
      for (let from = 0; from < model.places.length; from++) {
        for (let to = 0; to < model.places.length; to++) {
          if (from === to) continue;
          total += between(model.places, model.matrix, from, to);
          links += 1;
        }
      }
      return links === 0 ? 1 : (total / links) * (1 + model.jitter / 2);
    }
  }
}

function between(
  places: readonly number[],
  matrix: readonly (readonly Millis[])[],
  from: AuthorIndex,
  to: AuthorIndex,
): Millis {
  return matrix[places[from] ?? 0]?.[places[to] ?? 0] ?? 1;
}
