// An MQTT broker that stores each reading before it acknowledges it. Arguments: its port, and the Redis port of its replica.
import { createHash } from "node:crypto";
import { createServer } from "node:net";
import { Aedes } from "aedes";
import redisPersistence from "aedes-persistence-redis";
import { Redis } from "ioredis";
import redisEmitter from "mqemitter-redis";

const [port, redisPort] = process.argv.slice(2).map(Number);
// While the replica is down, commands wait. ioredis then sends the unanswered ones again.
const options = { host: "127.0.0.1", port: redisPort, maxRetriesPerRequest: null };
const connect = () => new Redis(options).on("error", () => {});
const redis = connect();
const mq = redisEmitter({ subConn: connect(), pubConn: connect() });
// Without a listener, a broken connection would end the process.
mq.state.on("error", () => {});

const broker = await Aedes.createBroker({
  persistence: redisPersistence({ conn: connect() }),
  mq,
  // Aedes acknowledges QoS 1 before its persistence has the message, but after this hook. An error ends the connection of the
  // device, which then publishes the reading again.
  authorizePublish(_client, { payload, topic }, done) {
    if (!topic.startsWith("readings/")) return done(null);
    // A reading contains its number, so only a repetition has the same id.
    const id = createHash("sha256").update(`${topic}\0`).update(payload).digest("base64");
    redis.call("ONCE", id, "XADD", "readings", "*", "topic", topic, "value", payload).then(() => done(null), done);
  },
});
broker.on("error", (error) => console.error(`broker: ${error.message}`));
createServer(broker.handle).listen(port, "127.0.0.1", () => process.send("ready"));
