// Commands that servers answer themselves, for scripts that call them.
import { array, bulk, type CommandFamily, NO_KEYS, simple, wrongArity } from "@quorate/machine";

export const connectionCommands: CommandFamily = {
  name: "connection",
  title: "Connection and clock",
  commands: [
    {
      name: "PING",
      arity: -1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns PONG, or the message.",
      syntax: "PING [message]",
      examples: [
        { run: "PING", reply: "PONG" },
        { run: "PING hello", reply: '"hello"' },
      ],
      run(_, [message, ...rest]) {
        if (rest.length > 0) throw wrongArity("PING");
        return message === undefined ? simple("PONG") : bulk(message);
      },
    },
    {
      name: "ECHO",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the message.",
      syntax: "ECHO message",
      examples: [{ run: "ECHO hello", reply: '"hello"' }],
      run: (_, [message]) => bulk(message!),
    },
    {
      name: "TIME",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the time in seconds, and the microseconds in addition. In scripts it is the same on all replicas.",
      syntax: "TIME",
      examples: [{ run: "TIME", reply: '1) "1000"\n2) "0"' }],
      run({ aheadMs, now }) {
        const time = now - aheadMs;
        return array([bulk(String(Math.floor(time / 1000))), bulk(String((time % 1000) * 1000))]);
      },
    },
  ],
};
