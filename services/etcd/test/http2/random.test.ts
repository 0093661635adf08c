// The client of Node.js, which is nghttp2, talks to an echo server. It ends the connection if the server breaks a window or HPACK.
import { once } from "node:events";
import { type ClientHttp2Session, connect, type Settings } from "node:http2";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { createRng, type Rng } from "@quorate/sim";
import { atEnd, SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { encodeHeaders } from "../../src/http2/hpack.ts";
import { IGNORE, TestHost } from "./test-host.ts";

/** No padding, padding to a multiple of eight bytes, and the most padding. */
const PADDING_STRATEGIES = [0, 1, 2];
const TABLE_SIZES = [0, 50, 300, 4096, 65_536];

/** The most bytes that one `resume` has delivered. */
let backlogBytesMax = 0;

function serveEcho(socket: Socket, rng: Rng): TestHost {
  const flush = (): boolean => socket.write(host.takeOutput());
  const host: TestHost = new TestHost(({ headers }, stream) => {
    let receivedBytes = 0;
    const resume = (): void => {
      const before = receivedBytes;
      stream.resume();
      backlogBytesMax = Math.max(backlogBytesMax, receivedBytes - before);
      flush();
    };
    const readsAhead = rng.chance(0.5);
    if (readsAhead) stream.readAhead();
    const pauseChance = rng.pick([0.03, 0.3]);
    stream.respond(encodeHeaders({ ":status": "200", ...headers }));
    stream.listen({
      ...IGNORE,
      onData(bytes) {
        stream.write(Buffer.from(bytes));
        const isFirst = receivedBytes === 0;
        receivedBytes += bytes.length;
        if (!(isFirst && readsAhead) && !rng.chance(pauseChance)) return;
        stream.pause();
        if (isFirst) setTimeout(resume, 10);
        else setImmediate(resume);
      },
      onEnd: () => stream.endWithTrailers(encodeHeaders({ last: "t".repeat(Number(headers["trailer-bytes"])) })),
    });
  });
  socket
    .on("error", () => {})
    .on("data", (bytes: Buffer) => {
      for (let at = 0; at < bytes.length;) {
        const end = at + 1 + rng.integer(rng.pick([1, 10, 300, 20_000]));
        host.send(bytes.subarray(at, end));
        if (rng.chance(0.1)) flush();
        at = end;
      }
      flush();
    });
  return host;
}

const textOf = (rng: Rng, length: number): string =>
  Array.from({ length }, () => String.fromCharCode(rng.chance(0.8) ? 97 + rng.integer(26) : 33 + rng.integer(94))).join(
    "",
  );

async function expectEcho(session: ClientHttp2Session, rng: Rng, values: readonly string[], bytesMax: number) {
  const trailerBytes = rng.pick([1, 126, 127, 255, 20_000]);
  const headers: Record<string, string> = { "trailer-bytes": String(trailerBytes) };
  for (let count = rng.integer(5); count > 0; count--) headers[`h${rng.integer(6)}`] = rng.pick(values);
  const body = Buffer.alloc(rng.integer(rng.pick([1, 20, bytesMax])), textOf(rng, 101));
  const stream = session.request({ ":method": "POST", ...headers }, { waitForTrailers: rng.chance(0.3) });
  stream.on("wantTrailers", () => stream.sendTrailers({ last: rng.pick(values) })).end(body);
  const [[response], [trailers], chunks] = await Promise.all([
    once(stream, "response"),
    once(stream, "trailers"),
    stream.toArray(),
  ]);
  expect(response).toMatchObject(headers);
  expect([Buffer.concat(chunks).equals(body), trailers.last.length]).toEqual([true, trailerBytes]);
}

it("requests return unchanged with any windows, table sizes, padding and splits of the input", {
  timeout: 3_600_000,
}, async () => {
  const server = createServer({ noDelay: true }).listen(0, "127.0.0.1");
  atEnd(() => server.close());
  await once(server, "listening");
  for (let run = 0; run < scaled({ small: 12, all: 200, long: 3000 }); run++) {
    const rng = createRng(`${SEED}/${run}`);
    const window = rng.pick([1, 100, 16_384, 65_535, 1_000_000]);
    const settings = (): Settings => ({
      initialWindowSize: window * rng.pick([1, 2, 5]),
      headerTableSize: rng.pick(TABLE_SIZES),
      maxFrameSize: rng.pick([16_384, 100_000]),
    });
    const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
      settings: settings(),
      maxDeflateDynamicTableSize: rng.pick(TABLE_SIZES),
      paddingStrategy: rng.pick(PADDING_STRATEGIES),
    });
    atEnd(() => session.destroy());
    const host = serveEcho((await once(server, "connection"))[0], rng.fork("server"));
    const values = [1, 5, 30, 200, 3000].map((length) => textOf(rng, length));
    const bytesMax = Math.min(300_000, 30 * window);
    for (let round = 0; round < 3; round++) {
      const echoes = Array.from({ length: 1 + rng.integer(6) }, (_, at) =>
        expectEcho(session, rng.fork(`${round}/${at}`), values, bytesMax),
      );
      await Promise.race(echoes);
      session.settings(settings());
      await Promise.all(echoes);
    }
    host.connection.goAway();
    expect(host.connection.isOver).toBe(true);
    session.destroy();
    host.connection.close();
    expect(host.heldBytes).toBe(0);
  }
  // The small size has too few large requests to exceed a window in each run.
  expect(backlogBytesMax).toBeGreaterThanOrEqual(scaled({ small: 0, all: 65_536, long: 65_536 }));
});
