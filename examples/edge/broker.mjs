// An MQTT broker that stores each reading before it acknowledges it. Arguments: its port, and the Redis port of its replica.
// Each error ends the connection, so that the device repeats its readings at the next broker.
import { createHash } from "node:crypto";
import { createServer } from "node:net";
import { Aedes } from "aedes";
import redisPersistence from "aedes-persistence-redis";
import { Redis } from "ioredis";
import redisEmitter from "mqemitter-redis";

const PAYLOAD_BYTES_MAX = 1024 * 1024;
const TIMEOUT_MS = 10_000;

const [port, redisPort] = process.argv.slice(2).map(Number);
const report = (error) => console.error(`broker: ${error.message}`);
// While the replica is down, the commands of Aedes wait.
const connect = (options) =>
  new Redis({ host: "127.0.0.1", port: redisPort, maxRetriesPerRequest: null, ...options }).on("error", () => {});
// Writes of readings fail instead of waiting, because if the broker sent them much later, their ids would have expired.
const redis = connect({ enableOfflineQueue: false, maxRetriesPerRequest: 0, commandTimeout: TIMEOUT_MS });
const mq = redisEmitter({ subConn: connect(), pubConn: connect() });
// Without listeners, these errors would end the process. Aedes leaves some errors of its persistence unhandled.
mq.state.on("error", () => {});
process.on("unhandledRejection", report);

/**
 * For each MQTT connection, the promise of the last write of a sensor reading to the cluster. The next reading of that connection
 * is written only after this write has succeeded, and fails if it has failed. So no reading is stored ahead of an earlier one
 * that the device must send again.
 */
const lastWrites = new WeakMap();

function store(device, { payload, topic }) {
  // A reading contains its time or number, so only a repetition has the same id.
  const id = createHash("sha256")
    .update(JSON.stringify([device, topic]))
    .update(payload)
    .digest("base64");
  return redis.call("ONCE", id, "XADD", "readings", "*", "topic", topic, "value", payload);
}

const broker = await Aedes.createBroker({
  persistence: redisPersistence({ conn: connect() }),
  mq,
  // A read needs a quorum, so a broker that cannot store readings accepts no device.
  preConnect: (_client, _packet, done) => redis.exists("readings").then(() => done(null, true), done),
  // Aedes acknowledges QoS 1 before its persistence has the message, but after this hook.
  authorizePublish(client, packet, answer) {
    const done = (error) => {
      // With MQTT 5, Aedes would keep the connection and acknowledge the message as refused. A device does not repeat such a message.
      if (error && client?.version === 5) client.conn.destroy();
      answer(error);
    };
    const { payload, topic } = packet;
    // This hook replaces the default one, which has the same check. The brokers control each other through these topics.
    if (topic.startsWith("$SYS/")) return done(new Error("topics below $SYS are reserved"));
    if (payload.length > PAYLOAD_BYTES_MAX) return done(new Error(`a message exceeds ${PAYLOAD_BYTES_MAX} bytes`));
    if (!topic.startsWith("readings/")) return done(null);
    // A last-will message from a dead broker has no connection.
    const sender = client ?? packet;
    const write = Promise.resolve(lastWrites.get(sender)).then(() => store(client?.id ?? packet.clientId, packet));
    lastWrites.set(sender, write);
    write.then(() => done(null), done);
  },
});
const reportDevice = ({ id }, { message }) => {
  if (redis.status === "ready") console.error(`broker: ${id ?? "a new device"}: ${message}`);
};
broker.on("error", report).on("clientError", reportDevice).on("connectionError", reportDevice);
if (redis.status !== "ready") await new Promise((resolve) => redis.once("ready", resolve));
// Without its replica, the broker has no messages for its subscribers.
redis.once("close", function disconnectDevices() {
  console.error(`broker: the replica at port ${redisPort} is down; devices must use another broker`);
  for (const { conn } of Object.values(broker.clients)) conn.destroy();
  redis.once("ready", () => redis.once("close", disconnectDevices));
});
createServer(broker.handle).listen(port, "127.0.0.1", () => process.send?.("ready"));
