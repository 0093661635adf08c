// Creates Prometheus metrics in one registry. All names begin with `quorate_`.
import type { Counter, Instruments } from "@quorate/server";
import { Gauge, type Metric, Counter as PrometheusCounter, Registry } from "prom-client";

const LABEL_VALUES_MAX = 64;
const OTHER = "other";

/** A Prometheus histogram that only increments counters when a value is observed. Its text is built at every scrape. */
class Histogram {
  readonly #name: string;
  readonly #help: string;
  readonly #limits: readonly number[];
  /** The number of observed values in each bucket. The last bucket has no upper limit. */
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

  /** Returns the histogram in the form in which a Prometheus registry reads its metrics. */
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

/** The bucket limits of latency histograms, in seconds: from a tenth of a millisecond to ten seconds. */
export const LATENCY_BUCKETS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

type ForConsole = Pick<Instruments, "figures" | "noteArchive" | "noteBackup">;

const NO_CONSOLE: ForConsole = { figures: () => undefined, noteArchive() {}, noteBackup() {} };

export function createInstruments(forConsole: ForConsole = NO_CONSOLE): Instruments {
  const registry = new Registry();
  const counters = new Map<string, Counter>();
  const named = (name: string, help: string, labels: readonly string[] = []) => ({
    name: `quorate_${name}`,
    help,
    labelNames: labels,
    registers: [registry],
  });
  return {
    ...forConsole,
    scrape: async () => ({ contentType: registry.contentType, text: await registry.metrics() }),
    counter(name, help, labels = [], valuesMax = LABEL_VALUES_MAX) {
      if (!counters.has(name))
        counters.set(name, bounded(new PrometheusCounter(named(name, help, labels)), labels, valuesMax));
      return counters.get(name)!;
    },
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
      new PrometheusCounter({
        ...named(name, help, labels),
        collect() {
          this.reset();
          read((value, of) => (of === undefined ? this.inc(value) : this.inc(of, value)));
        },
      });
    },
  };
}

/**
 * Wraps a Prometheus counter to limit its cardinality: for each label, all but the first `valuesMax` distinct values are replaced
 * by `other`.
 */
function bounded(counter: PrometheusCounter, names: readonly string[], valuesMax: number): Counter {
  const known = names.map((name) => ({ name, values: new Set<string>() }));
  return {
    inc(labels = {}, amount = 1) {
      const allowed: Record<string, string> = {};
      for (const { name, values } of known) {
        const value = labels[name] ?? "";
        if (values.size < valuesMax) values.add(value);
        allowed[name] = values.has(value) ? value : OTHER;
      }
      counter.inc(allowed, amount);
    },
  };
}
