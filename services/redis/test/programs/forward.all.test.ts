// A feed goes to a second cluster and to a real Kafka, and from Kafka into a stream, while connectors and replicas are killed.
// The test downloads Kafka, and needs Java 25 and Maven.
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  atEnd,
  endProcess,
  freePorts,
  pause,
  RespClient,
  scaled,
  startProcess,
  temporaryDirectory,
  WITH_LARGE_PROGRAMS,
  waitUntil,
} from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Kafka } from "kafkajs";
import { expect, it } from "vitest";
import { blocksOf } from "../../../../packages/node/test/cli/console-examples.ts";
import { openShell, readPage } from "../../../../packages/node/test/cli/page-shell.ts";

const HERE = import.meta.dirname;
const ROUNDS = scaled({ small: 2, all: 2, long: 10 });
/**
 * The number of Redis transactions that the test writes in each repetition of its cycle of writes and faults. Each transaction
 * makes two changes.
 */
const TRANSACTIONS = 5000;
const TOTAL = ROUNDS * TRANSACTIONS;
const WAIT_MS = 180_000;

async function startKafka(): Promise<string> {
  const directory = temporaryDirectory("kafka");
  const [port, controller] = await freePorts(2);
  const options = { cwd: join(HERE, "kafka"), timeout: 600_000 };
  execFileSync("mvn", ["-B", "-q", "dependency:copy-dependencies", `-DoutputDirectory=${directory}`], options);
  const file = join(directory, "server.properties");
  const settings = `process.roles=broker,controller node.id=1 controller.quorum.voters=1@127.0.0.1:${controller}
    listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controller} controller.listener.names=CONTROLLER
    log.dirs=${directory}/data offsets.topic.replication.factor=1 offsets.topic.num.partitions=1 group.initial.rebalance.delay.ms=0
    transaction.state.log.replication.factor=1 transaction.state.log.min.isr=1 transaction.state.log.num.partitions=1`;
  writeFileSync(file, settings.split(/\s+/).join("\n"));
  const java = ["-Xmx400m", "-XX:TieredStopAtLevel=1", "-cp", join(directory, "*")];
  execFileSync(
    "java",
    [...java, "kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAw", "-c", file],
    options,
  );
  startProcess(["java", ...java, "kafka.Kafka", file]);
  const isListening = () => RespClient.connect(port!).then(Boolean, () => false);
  await waitUntil(isListening, "the port of Kafka", WAIT_MS);
  return `127.0.0.1:${port}`;
}

const urlOf = (cluster: ProcessCluster): string =>
  `redis://${[0, 1, 2].map((at) => `127.0.0.1:${cluster.redisPort(at)}`)}`;

it.runIf(WITH_LARGE_PROGRAMS)(
  `${2 * TOTAL} changes arrive once and in order in a cluster and in Kafka, despite kills`,
  {
    timeout: 1_800_000,
  },
  async () => {
    const broker = await startKafka();
    const [source, target] = await Promise.all([startProcessCluster(), startProcessCluster()]);
    const command = await quorateCommand();
    const env = { PATH: process.env["PATH"], NODE_PATH: join(HERE, "node_modules") };
    const forward = (...args: string[]) =>
      startProcess([...command, "forward", ...args], { env, stdio: ["ignore", "inherit", "inherit"] });
    const destinations = [urlOf(target), `kafka://${broker}/changes`];
    const startAll = () => destinations.map((to) => forward(`${urlOf(source)}/feed/f`, to));
    const ask = async (cluster: ProcessCluster, ...words: string[]): Promise<string> => {
      const client = await RespClient.connect(cluster.redisPort(cluster.serving[0]!));
      return await client.run(...words).finally(() => client.close());
    };
    await ask(source, "FEED.CREATE", "f", "PREFIX", "a:");
    let connectors = startAll();
    const kafka = new Kafka({ brokers: [broker], logLevel: 0, retry: { retries: 12, maxRetryTime: 2000 } });
    const consumer = kafka.consumer({ groupId: "test", maxWaitTimeInMs: 200 });
    atEnd(() => consumer.disconnect());
    const admin = kafka.admin();
    atEnd(() => admin.disconnect());
    await waitUntil(async () => (await admin.listTopics()).includes("changes"), "the topic", WAIT_MS);
    await consumer.subscribe({ topic: "changes", fromBeginning: true });
    const seen: string[] = [];
    await consumer.run({
      eachMessage: async ({ message }) => void seen.push(JSON.parse(String(message.value)).arguments.join()),
    });

    for (let round = 0; round < ROUNDS; round++) {
      const writer = await RespClient.connect(source.redisPort(0));
      const numbers = Array.from({ length: TRANSACTIONS }, (_, at) => round * TRANSACTIONS + at);
      writer.send(...numbers.map((number) => `TXN THEN 3 RPUSH a:1 ${number} 3 RPUSH a:2 ${number}`.split(" ")));
      const written = writer.replies(TRANSACTIONS);
      await waitUntil(() => seen.length > 2 + 2 * numbers[0]!, "the first records of a round", WAIT_MS);
      await Promise.all(connectors.map((child) => endProcess(child, "SIGKILL")));
      const lengths = await ask(target, "TXN", "THEN", "2", "LLEN", "a:1", "2", "LLEN", "a:2");
      expect(lengths).toMatch(/^\[:1 \[(:\d+) \1\]\]$/);
      connectors = startAll();
      expect((await written).filter((reply) => reply.startsWith("-"))).toEqual([]);
      console.info(`round ${round}: Kafka has ${seen.length}, the cluster ${lengths}`);
      if (round >= 3) continue;
      await pause(500);
      await Promise.all([source, target].map((cluster) => cluster.kill(round).then(() => cluster.start(round))));
    }
    const numbers = Array.from({ length: TOTAL }, (_, at) => String(at));
    await waitUntil(
      async () => (await ask(target, "LLEN", "a:2")) === `:${TOTAL}` && seen.length >= 2 + 2 * TOTAL,
      "all changes",
      WAIT_MS,
    );
    for (const key of ["a:1", "a:2"])
      expect((await ask(target, "LRANGE", key, "0", "-1")).match(/\d+/g)).toEqual(numbers);
    expect(seen.slice(2)).toEqual(numbers.flatMap((number) => [number, number]));

    const back = forward(destinations[1]!, `${urlOf(target)}/stream/back`, "--catch-up");
    const second = forward(`${urlOf(source)}/feed/f`, destinations[1]!, "--catch-up");
    await waitUntil(() => second.exitCode !== null && back.exitCode !== null, "two more connectors", WAIT_MS);
    expect([second.exitCode, back.exitCode, await ask(target, "XLEN", "back")]).toEqual([0, 0, `:${seen.length}`]);
    await ask(source, "SET", "a:3", "late");
    await waitUntil(() => connectors[1]!.exitCode === 1, "the end of the fenced connector", WAIT_MS);
  },
);

it.runIf(WITH_LARGE_PROGRAMS)(
  "the connectors of docs/feeds.md copy a feed, a stream and a topic",
  { timeout: 900_000 },
  async () => {
    const broker = await startKafka();
    const shell = await openShell();
    const [a, b] = await Promise.all([startProcessCluster({ replicas: 2 }), startProcessCluster({ replicas: 2 })]);
    const hosts = { a1: a.redisPort(0), a2: a.redisPort(1), b1: b.redisPort(0), b2: b.redisPort(1) };
    const ports = Object.entries({ ...hosts, edge: hosts.a1, centre: hosts.b1 });
    const names = Object.fromEntries([
      ...ports.map(([host, port]) => [`${host}:7001`, `127.0.0.1:${port}`]),
      ["broker:9092", broker],
    ]);
    const source = await RespClient.connect(hosts.a1);
    const target = await RespClient.connect(hosts.b1);
    for (const line of ["SET user:1 Ada", "FEED.CREATE users PREFIX user:", "XADD readings * degrees 21"])
      await source.run(...line.split(" "));
    const kafka = new Kafka({ brokers: [broker], logLevel: 0, retry: { retries: 12, maxRetryTime: 2000 } });
    const producer = kafka.producer();
    const consumer = kafka.consumer({ groupId: "page", maxWaitTimeInMs: 200 });
    atEnd(() => Promise.all([producer.disconnect(), consumer.disconnect()]).then(() => undefined));
    await producer.connect();
    await producer.send({ topic: "orders", messages: [{ value: "tea" }] });

    const env = { NODE_PATH: join(HERE, "node_modules") };
    for (const line of blocksOf(readPage("docs/feeds.md")).flatMap((block) => block.split("\n")))
      await shell.serve(line, { env, names, until: /./ });
    const keys: string[] = [];
    await consumer.subscribe({ topic: "users", fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void keys.push(JSON.parse(String(message.value)).key) });
    const copies = async () => ({
      feed: await target.run("GET", "user:1"),
      stream: [await source.run("XLEN", "readings"), await target.run("XLEN", "readings")],
      toKafka: keys.includes("user:1"),
      fromKafka: await source.run("XLEN", "orders"),
    });
    await expect
      .poll(copies, { timeout: WAIT_MS })
      .toEqual({ feed: '"Ada"', stream: [":0", ":1"], toKafka: true, fromKafka: ":1" });
  },
);
