// PUBLISH and SPUBLISH. A message is ordered with the writes and leaves nothing in the state. Each replica's server delivers
// it to its own subscribers when the commit is applied.
import { type CommandFamily, FIRST_KEY, integer, NO_KEYS } from "@quorate/machine";
import { errors } from "../errors.ts";

export const messageCommands: CommandFamily = {
  name: "pubsub",
  title: "Messages",
  commands: [
    {
      name: "PUBLISH",
      arity: 3,
      flags: ["write", "fast", "changes-no-keys"],
      keys: NO_KEYS,
      targets: FIRST_KEY,
      summary:
        "Sends a message to the subscribers of a channel on all replicas. Returns their number; 0 in scripts and `TXN`.",
      syntax: "PUBLISH channel message",
      examples: [{ run: "PUBLISH news hello", reply: "(integer) 0" }],
      run(context, [channel, message]) {
        // Every replica compares the channel with the patterns of its subscribers.
        const { keyBytesMax } = context.config;
        if (channel!.length > keyBytesMax) throw errors.channelTooLong(keyBytesMax);
        context.publish({ channel: channel!, message: message!, isSharded: false });
        return integer(0);
      },
    },
    {
      name: "SPUBLISH",
      arity: 3,
      flags: ["write", "fast", "changes-no-keys"],
      keys: FIRST_KEY,
      summary: "Like PUBLISH, for clients that use SSUBSCRIBE.",
      syntax: "SPUBLISH shardchannel message",
      examples: [{ run: "SPUBLISH news hello", reply: "(integer) 0" }],
      run(context, [channel, message]) {
        context.publish({ channel: channel!, message: message!, isSharded: true });
        return integer(0);
      },
    },
  ],
};
