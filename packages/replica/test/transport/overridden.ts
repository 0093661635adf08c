import type { Transport } from "../../src/transport/transport.ts";

/** The transport with other methods in place of its own. */
export function overridden(transport: Transport, methods: Partial<Transport>): Transport {
  return {
    setPeers: (roster) => transport.setPeers(roster),
    open: (events) => transport.open(events),
    send: (to, channel, frame) => transport.send(to, channel, frame),
    flush: () => transport.flush(),
    close: () => transport.close(),
    ...methods,
  };
}
