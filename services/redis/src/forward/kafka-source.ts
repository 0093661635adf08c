// Reads the committed records of all partitions of a topic. The position has the next offset of each partition.
import { setTimeout as pause } from "node:timers/promises";
import { type ByteString, utf8 } from "@quorate/machine";
import { type Fetched, KafkaClients, type KafkaRecord } from "./kafka.ts";
import { ForwardError, type Item, type KafkaEndpoint, type Page, type SideOptions, type Source } from "./sides.ts";

const WAIT_MS = 1000;
const POLL_MS = 10;
/** The number of queued records above which the consumer pauses. `QUEUED_BYTES` is the same limit in bytes. */
const QUEUED_RECORDS = 8000;
const QUEUED_BYTES = 8 * 1024 * 1024;

/**
 * An event from the Kafka consumer for one partition: either fetched records, or no records and the offset at which a fetched
 * batch ends. That offset cannot be derived from the records, because transaction markers and aborted records also occupy
 * offsets.
 */
interface Arrival {
  readonly partition: number;
  readonly records: readonly KafkaRecord[];
  readonly end: number;
}

/**
 * The records that the Kafka consumer has fetched and `read` has not yet taken. Each connection to Kafka has its own queue, so
 * that a closed consumer cannot add records to the queue of the next one.
 */
interface Queue {
  readonly arrivals: Arrival[];
  records: number;
  bytes: number;
  failure: Error | undefined;
  isClosed: boolean;
}

const newQueue = (): Queue => ({ arrivals: [], records: 0, bytes: 0, failure: undefined, isClosed: false });

function fieldsOf(
  partition: number,
  { headers = {}, key, offset, timestamp, value }: KafkaRecord,
): readonly ByteString[] {
  const fields = ["partition", String(partition), "offset", offset, "time", timestamp];
  const named = Object.entries(headers).flatMap(([name, all]) =>
    [all].flat().map((each) => [`header:${utf8(name)}`, each] as const),
  );
  for (const [name, bytes] of [["key", key], ["value", value], ...named] as const)
    if (bytes !== null) fields.push(name, bytes.toString("latin1"));
  return fields;
}

export class KafkaSource implements Source {
  readonly #clients: KafkaClients;
  readonly #topic: string;
  readonly #options: SideOptions;
  #admin: Awaited<ReturnType<KafkaClients["admin"]>> | undefined;
  #queue = newQueue();
  #next = new Map<number, number>();

  constructor(endpoint: KafkaEndpoint, options: SideOptions) {
    this.#clients = new KafkaClients(endpoint, "source");
    this.#topic = endpoint.name;
    this.#options = options;
  }

  open(): Promise<string> {
    return this.#clients.guard(async () => {
      this.#admin = await this.#clients.admin();
      if (!(await this.#admin.listTopics()).includes(this.#topic))
        throw new ForwardError(`Kafka has no topic '${this.#topic}'; create it first`, "not-found");
      return `topic ${this.#topic} of Kafka ${(await this.#admin.describeCluster()).clusterId}`;
    });
  }

  seek(position: string | undefined): Promise<void> {
    const topic = this.#topic;
    const queue = (this.#queue = newQueue());
    const next = new Map(position?.split(",").map((each) => each.split(":").map(Number) as [number, number]));
    this.#next = next;
    return this.#clients.guard(async () => {
      await this.#checkOffsets();
      const consumer = await this.#clients.consumer(topic, (error) => (queue.failure = error));
      consumer.on("consumer.end_batch_process", ({ payload: { lastOffset, partition } }) => {
        queue.arrivals.push({ partition, records: [], end: Number(lastOffset) + 1 });
      });
      const eachBatch = async ({ batch: { messages, partition }, heartbeat }: Fetched): Promise<void> => {
        queue.arrivals.push({ partition, records: messages, end: 0 });
        queue.records += messages.length;
        for (const { value } of messages) queue.bytes += value?.length ?? 0;
        while ((queue.records > QUEUED_RECORDS || queue.bytes > QUEUED_BYTES) && !queue.isClosed)
          await pause(POLL_MS).then(heartbeat);
      };
      await consumer.run({ autoCommit: false, eachBatch });
      // Records that arrive before the seek takes effect are dropped by their offsets.
      for (const [partition, offset] of next) consumer.seek({ topic, partition, offset: String(offset) });
    });
  }

  /**
   * Compares the next offset to read in each partition with the offsets that Kafka still has, and reports a gap if records are
   * missing. The check is needed because kafkajs silently skips removed records. Returns the sum of the end offsets of all
   * partitions.
   */
  async #checkOffsets(): Promise<number> {
    let end = 0;
    for (const offsets of await this.#admin!.fetchTopicOffsets(this.#topic)) {
      const { partition } = offsets;
      const low = Number(offsets.low);
      const high = Number(offsets.high);
      const next = this.#next.get(partition);
      const place = `partition ${partition} of the topic '${this.#topic}'`;
      if (next !== undefined && next > high)
        this.#options.onGap(`${place} ends at ${high}, before the position ${next}`);
      else if (next !== undefined && next < low)
        this.#options.onGap(`Kafka has removed the offsets ${next} to ${low - 1} of ${place}`);
      if (next === undefined || next < low || next > high) this.#next.set(partition, low);
      end += high;
    }
    return end;
  }

  read(): Promise<Page> {
    const queue = this.#queue;
    const next = this.#next;
    return this.#clients.guard(async () => {
      for (let waited = 0; waited < WAIT_MS && queue.records === 0 && queue.failure === undefined; waited += POLL_MS)
        await pause(POLL_MS);
      if (queue.failure !== undefined) throw queue.failure;
      if (queue.isClosed) return { items: [], left: 0, isCopying: false };
      const arrivals = queue.arrivals.splice(0);
      queue.records = queue.bytes = 0;
      // Check after the records have arrived, so that every removal of earlier records is noticed.
      const end = await this.#checkOffsets();
      const items: Item[] = [];
      for (const arrival of arrivals) {
        const { partition } = arrival;
        for (const record of arrival.records) {
          if (Number(record.offset) < next.get(partition)!) continue;
          next.set(partition, Number(record.offset) + 1);
          items.push(this.#itemOf(partition, record));
        }
        if (arrival.end > next.get(partition)!) next.set(partition, arrival.end);
      }
      // Move the position past trailing transaction markers. Otherwise their removal would later look like a gap.
      if (items.length > 0) items.push({ ...items.pop()!, position: this.#position });
      return { items, left: [...next.values()].reduce((left, offset) => left - offset, end), isCopying: false };
    });
  }

  get #position(): string {
    return Array.from(this.#next, (pair) => pair.join(":")).join(",");
  }

  #itemOf(partition: number, record: KafkaRecord): Item {
    const fields = fieldsOf(partition, record);
    const position = this.#position;
    const bytes = fields.reduce((sum, { length }) => sum + length + 8, 0);
    return {
      id: `${partition}:${record.offset}`,
      position,
      fields,
      bytes,
      time: Number(record.timestamp),
      isLast: true,
    };
  }

  /**
   * Does nothing. Kafka need not learn how far the topic has been copied, because the target stores that position, and the
   * consumer group commits no offsets.
   */
  confirm(): void {}

  close(): Promise<void> {
    this.#queue.isClosed = true;
    return this.#clients.close();
  }
}
