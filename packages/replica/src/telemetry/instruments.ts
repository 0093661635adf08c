// Creates Prometheus metrics in one registry. All names begin with `quorate_`.
import { Counter, Gauge, type Metric, type Registry } from "prom-client";

type Labels = Readonly<Record<string, string>>;

/** Sets the value for these labels. */
export type SetValue = (value: number, labels?: Labels) => void;

export interface Instruments {
  counter(name: string, help: string, labels?: readonly string[]): Counter;
  histogram(name: string, help: string, buckets: readonly number[]): Histogram;
  /** `read` is called at every scrape. */
  gauge(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
  /** A counter whose total is read at every scrape. */
  counterOf(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
}

/** Only counts when a value is observed: the text is made at every scrape. */
export class Histogram {
  readonly #name: string;
  readonly #help: string;
  readonly #limits: readonly number[];
  /** By bucket; the last one has no limit. */
  readonly #counts: Float64Array;
  #sum = 0;

  constructor(name: string, help: string, limits: readonly number[]) {
    this.#name = name;
    this.#help = help;
    this.#limits = limits;
    this.#counts = new Float64Array(limits.length + 1);
  }

  get name(): string {
    return this.#name;
  }

  observe(value: number): void {
    let bucket = 0;
    while (value > this.#limits[bucket]!) bucket += 1;
    this.#counts[bucket]! += 1;
    this.#sum += value;
  }

  /** The form in which a registry reads its metrics. */
  async get(): Promise<object> {
    const name = this.#name;
    let count = 0;
    const values: object[] = [...this.#limits, "+Inf"].map((le, bucket) => {
      count += this.#counts[bucket]!;
      return { metricName: `${name}_bucket`, labels: { le }, value: count };
    });
    values.push({ metricName: `${name}_sum`, labels: {}, value: this.#sum });
    values.push({ metricName: `${name}_count`, labels: {}, value: count });
    return { name, help: this.#help, type: "histogram", aggregator: "sum", values };
  }
}

/** From a tenth of a millisecond to ten seconds. */
export const LATENCY_BUCKETS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

export function instrumentsOf(registry: Registry): Instruments {
  const named = (name: string, help: string, labels: readonly string[] = []) => ({
    name: `quorate_${name}`,
    help,
    labelNames: labels,
    registers: [registry],
  });
  return {
    counter: (name, help, labels) => new Counter(named(name, help, labels)),
    histogram(name, help, buckets) {
      const histogram = new Histogram(`quorate_${name}`, help, buckets);
      // The registry needs only a name and `get`.
      registry.registerMetric(histogram as unknown as Metric);
      return histogram;
    },
    gauge(name, help, read, labels) {
      new Gauge({
        ...named(name, help, labels),
        collect() {
          this.reset();
          read((value, of) => (of === undefined ? this.set(value) : this.set(of, value)));
        },
      });
    },
    counterOf(name, help, read, labels) {
      new Counter({
        ...named(name, help, labels),
        collect() {
          this.reset();
          read((value, of) => (of === undefined ? this.inc(value) : this.inc(of, value)));
        },
      });
    },
  };
}
