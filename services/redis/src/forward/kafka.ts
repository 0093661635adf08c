// The part of kafkajs that the connector uses. The package is optional, so it is loaded when a side is Kafka.

import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { printAddress } from "@quorate/server";
import { ForwardError, Interrupted, type KafkaEndpoint, Refused } from "./sides.ts";

export interface KafkaRecord {
  readonly offset: string;
  readonly timestamp: string;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers?: Readonly<Record<string, Buffer | null | (Buffer | null)[]>>;
}

export interface Message {
  readonly key: Buffer | string | null;
  readonly value: string;
  readonly partition: number;
}

interface Client {
  connect(): Promise<void>;
  disconnect(): Promise<void>;
}

interface Admin extends Client {
  listTopics(): Promise<string[]>;
  createTopics(options: { topics: object[]; waitForLeaders: boolean }): Promise<boolean>;
  describeCluster(): Promise<{ clusterId: string }>;
  fetchTopicOffsets(topic: string): Promise<{ partition: number; low: string; high: string }[]>;
}

export interface Producer extends Client {
  transaction(): Promise<{
    send(record: { topic: string; messages: readonly Message[] }): Promise<unknown>;
    commit(): Promise<void>;
  }>;
}

export interface Fetched {
  readonly batch: {
    readonly partition: number;
    readonly highWatermark: string;
    readonly messages: readonly KafkaRecord[];
  };
  heartbeat(): Promise<void>;
}

interface Consumer extends Client {
  subscribe(options: { topic: string; fromBeginning: boolean }): Promise<void>;
  run(options: { autoCommit: boolean; eachBatch(fetched: Fetched): Promise<void> }): Promise<void>;
  seek(to: { topic: string; partition: number; offset: string }): void;
  on(event: "consumer.crash", listener: (event: { payload: { error: Error } }) => void): void;
  on(
    event: "consumer.end_batch_process",
    listener: (event: { payload: { partition: number; lastOffset: string } }) => void,
  ): void;
}

interface Library {
  Kafka: new (
    options: object,
  ) => { admin(): Admin; producer(options: object): Producer; consumer(options: object): Consumer };
  Partitioners: { DefaultPartitioner: unknown };
}

function load(): Library {
  try {
    // `require` also searches NODE_PATH.
    return createRequire(import.meta.url)(LIBRARY) as Library;
  } catch (error) {
    if ((error as { code?: string }).code !== "MODULE_NOT_FOUND") throw error;
    throw new ForwardError(
      `Kafka needs the package kafkajs. Run: npm install --prefix DIRECTORY ${LIBRARY}@2.2.4, and set NODE_PATH=DIRECTORY/node_modules`,
      "configuration",
    );
  }
}

const LIBRARY = "kafkajs";
/**
 * The retry settings for the Kafka client library kafkajs. They allow only a few quick retries, which are enough to wait until
 * Kafka has created a new topic or chosen a coordinator. More are not needed, because `quorate forward` retries all other
 * failures itself.
 */
const RETRY = { retries: 5, initialRetryTime: 100, maxRetryTime: 1000, restartOnFailure: async () => false };
/**
 * The timeout of a Kafka transaction. If `quorate forward` is killed and not restarted, its open transaction blocks readers of
 * the topic for this long.
 */
const TRANSACTION_MS = 60_000;

/** The Kafka clients (admin, producer, consumer) with which `quorate forward` reads from or writes to one Kafka cluster. */
export class KafkaClients {
  readonly #library = load();
  readonly #kafka: InstanceType<Library["Kafka"]>;
  readonly #side: string;
  readonly #open = new Set<Client>();

  constructor({ addresses, password, sasl, tls, user }: KafkaEndpoint, side: "source" | "target") {
    this.#side = side;
    this.#kafka = new this.#library.Kafka({
      clientId: "quorate-forward",
      brokers: addresses.map(printAddress),
      ssl: tls,
      ...(password === "" ? {} : { sasl: { mechanism: sasl, username: user, password } }),
      connectionTimeout: 10_000,
      retry: RETRY,
      logLevel: 0,
    });
  }

  admin(): Promise<Admin> {
    return this.#connect(this.#kafka.admin());
  }

  producer(transactionalId: string): Promise<Producer> {
    const createPartitioner = this.#library.Partitioners.DefaultPartitioner;
    const options = { idempotent: true, maxInFlightRequests: 1, transactionTimeout: TRANSACTION_MS, retry: RETRY };
    return this.#connect(
      this.#kafka.producer({ ...options, transactionalId, createPartitioner, allowAutoTopicCreation: false }),
    );
  }

  /**
   * Connects a consumer that reads the committed records of a topic. The consumer is alone in its group, and commits no offsets.
   */
  async consumer(topic: string, onCrash: (error: Error) => void): Promise<Consumer> {
    const options = { readUncommitted: false, maxWaitTimeInMs: 250, allowAutoTopicCreation: false, retry: RETRY };
    const consumer = await this.#connect(
      this.#kafka.consumer({ ...options, groupId: `quorate-forward-${randomUUID()}` }),
    );
    consumer.on("consumer.crash", ({ payload }) => onCrash(payload.error));
    await consumer.subscribe({ topic, fromBeginning: true });
    return consumer;
  }

  async #connect<Each extends Client>(client: Each): Promise<Each> {
    this.#open.add(client);
    await client.connect();
    return client;
  }

  async close(clients: readonly Client[] = [...this.#open]): Promise<void> {
    for (const client of clients) this.#open.delete(client);
    await Promise.allSettled(clients.map((client) => client.disconnect()));
  }

  /**
   * Calls `run`, and converts the errors of kafkajs into those of `quorate forward`: `Interrupted` for a temporary failure,
   * `Refused` for a refused write, and `ForwardError` for a failure that the user must repair.
   */
  async guard<Result>(run: () => Promise<Result>): Promise<Result> {
    try {
      return await run();
    } catch (error) {
      if (!(error instanceof Error) || !error.name.startsWith("KafkaJS")) throw error;
      let cause: Error & { type?: string; errors?: Error[] } = error;
      for (let inner: unknown = error; inner instanceof Error; inner = cause.cause ?? cause.errors?.[0]) cause = inner;
      const kind = `${cause.name} ${cause.type}`;
      const message = `Kafka (${this.#side}): ${cause.message.replace(/\.$/, "")}`;
      if (/SASL|AUTHORIZATION/.test(kind))
        throw new ForwardError(
          `${message}; check the user, its permissions, and FORWARD_${this.#side.toUpperCase()}_PASSWORD`,
          "not-allowed",
        );
      if (/TOO_LARGE|INVALID_RECORD/.test(kind)) throw new Refused(message);
      if (/NotImplemented|INVALID_TOPIC|INVALID_REPLICATION|POLICY|UNSUPPORTED/.test(kind))
        throw new ForwardError(message, "configuration");
      throw new Interrupted(message);
    }
  }
}
