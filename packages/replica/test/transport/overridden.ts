import type { Transport } from "../../src/transport/transport.ts";

/** Returns a wrapper of `transport` in which `methods` replace the transport's own methods. */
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
