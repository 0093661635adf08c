// Writes to the first partition of a topic, because Kafka keeps an order only inside a partition. Each transaction also writes the
// position to a compacted topic of this connector.
//
// Kafka fences a producer whenever another one connects, also the old connector after a lost connection. So the topic of the position
// decides: a connector names itself there once, and ends when it finds another name later.
import { createHash, randomUUID } from "node:crypto";
import { type ByteString, textOf } from "@quorate/machine";
import { type Fetched, KafkaClients, type Message, type Producer } from "./kafka.ts";
import {
  fenced,
  Interrupted,
  type Item,
  type KafkaEndpoint,
  type SideOptions,
  type Stored,
  type Target,
} from "./sides.ts";

/** The maximum size of the records in one produce request. It is below Kafka's default limit for a batch of records. */
const REQUEST_BYTES = 512 * 1024;
const READ_MS = 90_000;
/**
 * The configuration of the Kafka topic in which `quorate forward` stores how far it has copied. Kafka compacts small log segments
 * early, so a starting process has to read only a few outdated positions.
 */
const POSITION_TOPIC = { "cleanup.policy": "compact", "segment.bytes": String(2 ** 20) };

const jsonOf = (word: ByteString): unknown =>
  textOf(word) ?? { base64: Buffer.from(word, "latin1").toString("base64") };

function messageOf({ change, fields, id }: Item): Message {
  if (change === undefined)
    return { key: null, value: JSON.stringify({ id, fields: fields.map(jsonOf) }), partition: 0 };
  const [command, key, ...args] = change.words;
  const value = JSON.stringify({ id, command, key: jsonOf(key!), arguments: args.map(jsonOf), last: change.isLast });
  return { key: Buffer.from(key!, "latin1"), value, partition: 0 };
}

export class KafkaTarget implements Target {
  readonly #clients: KafkaClients;
  readonly #topic: string;
  readonly #name: string;
  /** The name of the Kafka topic that stores how far the source has been copied. It is also the producer's transactional ID. */
  readonly #positions: string;
  readonly #token = randomUUID();
  #isOwner = false;
  #producer: Producer | undefined;
  #source = "";

  constructor(endpoint: KafkaEndpoint, { name }: SideOptions) {
    this.#clients = new KafkaClients(endpoint, "target");
    this.#topic = endpoint.name;
    this.#name = name;
    const legal = /^[\w.-]{1,64}$/.test(name) ? name : createHash("sha256").update(name).digest("hex").slice(0, 16);
    this.#positions = `${endpoint.name}.position.${legal}`;
  }

  open(source: string, resume: (stored: Stored | undefined) => string | undefined): Promise<string | undefined> {
    this.#source = source;
    return this.#clients.guard(async () => {
      await this.#createTopics();
      this.#producer = await this.#clients.producer(this.#positions);
      const values = await this.#readValues();
      if (this.#isOwner && values.get("owner") !== this.#token) throw fenced(this.#name);
      const stored = values.get("position");
      const start = resume(stored === undefined ? undefined : (JSON.parse(stored) as Stored));
      if (!this.#isOwner) await this.#commit([], "owner", this.#token);
      this.#isOwner = true;
      return start;
    });
  }

  async #createTopics(): Promise<void> {
    const admin = await this.#clients.admin();
    const existing = await admin.listTopics();
    const configEntries = Object.entries(POSITION_TOPIC).map(([name, value]) => ({ name, value }));
    const topics = [{ topic: this.#topic }, { topic: this.#positions, configEntries }]
      .filter(({ topic }) => !existing.includes(topic))
      .map((topic) => ({ ...topic, numPartitions: 1 }));
    if (topics.length > 0) await admin.createTopics({ topics, waitForLeaders: false });
    await this.#clients.close([admin]);
  }

  /**
   * Reads the Kafka topic that stores how far the source has been copied, and returns the latest value of each key in it.
   *
   * To know where to stop reading, the method first commits a marker record with a random value, and then reads up to that
   * marker. No record of an earlier producer can follow the marker, because Kafka ends the open transactions of earlier producers
   * when a new producer begins its first transaction.
   */
  async #readValues(): Promise<ReadonlyMap<string, string>> {
    const probe = randomUUID();
    await this.#commit([], "probe", probe);
    const values = new Map<string, string>();
    let end: (error?: Error) => void = () => undefined;
    const ended = new Promise<Error | undefined>((resolve) => (end = resolve));
    const consumer = await this.#clients.consumer(this.#positions, end);
    const timer = setTimeout(
      () => end(new Interrupted(`Kafka has not returned the topic ${this.#positions} in time`)),
      READ_MS,
    ).unref();
    let isComplete = false;
    const eachBatch = async ({ batch }: Fetched): Promise<void> => {
      for (const { key, value } of batch.messages) {
        values.set(String(key), String(value));
        isComplete ||= String(value) === probe;
      }
      if (isComplete) end();
    };
    await consumer.run({ autoCommit: false, eachBatch });
    const error = await ended;
    clearTimeout(timer);
    await this.#clients.close([consumer]);
    if (error !== undefined) throw error;
    return values;
  }

  write(items: readonly Item[], position: string): Promise<void> {
    const stored: Stored = { source: this.#source, position };
    return this.#clients.guard(() => this.#commit(items.map(messageOf), "position", JSON.stringify(stored)));
  }

  /**
   * Writes, in a single Kafka transaction, the messages to the target topic, and a record with `key` and `value` to the topic
   * that stores the copy position. If this fails, the next producer that connects aborts the transaction.
   */
  async #commit(messages: readonly Message[], key: string, value: string): Promise<void> {
    const transaction = await this.#producer!.transaction();
    const sizes = messages.map((message) => Buffer.byteLength(message.value) + (message.key?.length ?? 0) + 32);
    for (let from = 0, to = 0; from < messages.length; from = to) {
      for (let bytes = sizes[to++]!; to < messages.length && bytes + sizes[to]! <= REQUEST_BYTES;)
        bytes += sizes[to++]!;
      await transaction.send({ topic: this.#topic, messages: messages.slice(from, to) });
    }
    await transaction.send({ topic: this.#positions, messages: [{ key, value, partition: 0 }] });
    await transaction.commit();
  }

  /**
   * Does nothing. With Kafka as the target, only the next write can notice that another `quorate forward` process with the same
   * name has taken over.
   */
  async check(): Promise<void> {}

  close(): Promise<void> {
    return this.#clients.close();
  }
}
