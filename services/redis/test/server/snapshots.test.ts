// A replica that catches up from a snapshot passes over commits. No client that follows the commits may get a silent gap.
import { expect, it } from "vitest";
import { ask, send, until } from "../proxy/open-proxy.ts";
import { openTestServer } from "./open-server.ts";

const FILLER = "; SET filler 1".repeat(40);

async function open(line: string) {
  const { connect, refusals, replica } = await openTestServer({ solo: { config: { logEntriesMax: 10 } } });
  const client = await connect();
  const writer = await connect();
  await ask(client, line);
  const passOver = (commands: string) => replica.passOver(() => ask(writer, commands));
  return { client, passOver, refusals, writer };
}

it.each(["SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news", "SUBSCRIBE __keyevent@0__:set", "MONITOR"])(
  "a client is closed after a snapshot if it has sent %s",
  async (line) => {
    const { client, passOver, refusals, writer } = await open(line);
    await passOver("SET a 1; SPUBLISH news passed; PUBLISH news passed");
    await ask(writer, "SET later 1; SPUBLISH news later; PUBLISH news later");
    expect(await client.end()).not.toMatch(/later/);
    expect(refusals).toEqual(["missed-commits"]);
  },
);

it.each([
  { changes: "SET a 1", message: '>["invalidate" ["a"]]' },
  { changes: `SET a 1${FILLER}`, message: '>["invalidate" nil]' },
])("a cache is invalidated after a snapshot: $message", async ({ changes, message }) => {
  const { client, passOver } = await open("HELLO 3; CLIENT TRACKING ON; GET a");
  await passOver(changes);
  expect(await client.reply()).toBe(message);
});

it.each(["", FILLER])("a waiting command finds an element that has arrived in a snapshot (%#)", async (filler) => {
  const { client, passOver, writer } = await open("PING");
  send(client, "BLPOP jobs 0");
  await until(writer, "INFO clients", "blocked_clients:1");
  await passOver(`RPUSH jobs a${filler}`);
  expect(await client.reply()).toBe('["jobs" "a"]');
});
