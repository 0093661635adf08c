// The HTTP server of the application, in front of one replica. It has no state of its own, so clients can use any of them.
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { CallError, call, type Replica, type Value } from "quorate";

/** Serves `GET /ITEM` and `POST /ITEM?bidder=NAME&amount=N` on a free port. */
export async function serve(replica: Replica): Promise<Server> {
  const server = createServer((request, response) => {
    void answer(replica, request)
      .catch((error: unknown) => ({ status: 500, body: { message: String(error) } }))
      .then(({ status, body }) => {
        response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
      });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server;
}

async function answer(
  replica: Replica,
  { method, url = "/" }: IncomingMessage,
): Promise<{ readonly status: number; readonly body: unknown }> {
  const { pathname, searchParams } = new URL(url, "http://auction");
  const item = decodeURIComponent(pathname.slice(1));
  const { bidder = "", amount = "" } = Object.fromEntries(searchParams);
  try {
    if (method === "POST")
      return { status: 200, body: await call<string>(replica, "auction.bid", item, bidder, amount) };
    const lot = await call<ReadonlyMap<string, Value>>(replica, "auction.lot", item);
    return { status: 200, body: Object.fromEntries(lot) };
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    // A rejected bid was not applied. Any other error means that the outcome is unknown.
    return {
      status: error.outcome === "indeterminate" ? 504 : 409,
      body: { code: error.code, message: error.message },
    };
  }
}
