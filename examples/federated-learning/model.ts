// A logistic regression, and data for it: patients with ten measurements, of whom some are ill.
export type Weights = readonly number[];

export interface Patient {
  /** The measurements of the patient. The first feature is always 1, for the intercept. */
  readonly features: readonly number[];
  readonly isIll: boolean;
}

/** The true influence of each feature on the illness. The hospitals do not know these weights. */
const TRUTH = [0.5, 2, -3, 1.5, 0, 2.5, -1, 0, 3, -2, 1];
export const UNTRAINED: Weights = TRUTH.map(() => 0);

let seed = 1;
const random = (): number => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647;
const gaussian = (): number => Math.sqrt(-2 * Math.log(random())) * Math.cos(2 * Math.PI * random());

function risk(weights: Weights, features: readonly number[]): number {
  return 1 / (1 + Math.exp(-features.reduce((sum, feature, at) => sum + feature * weights[at]!, 0)));
}

export function patients(count: number): Patient[] {
  return Array.from({ length: count }, () => {
    const features = TRUTH.map((_, at) => (at === 0 ? 1 : gaussian()));
    return { features, isIll: random() < risk(TRUTH, features) };
  });
}

/** Trains a model with one pass of stochastic gradient descent over `data`, and returns the new weights. */
export function train(start: Weights, data: readonly Patient[]): Weights {
  return data.reduce((weights, { features, isIll }) => {
    const error = Number(isIll) - risk(weights, features);
    return weights.map((weight, at) => weight + 0.02 * error * features[at]!);
  }, start);
}

export function accuracy(weights: Weights, data: readonly Patient[]): number {
  return data.filter(({ features, isIll }) => risk(weights, features) > 0.5 === isIll).length / data.length;
}
