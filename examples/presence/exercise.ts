// For the simulator: each arrival of a device ends as exactly one loss, unless the device is still present.
import { type Exercise, type ExerciseContext, replyValue } from "@quorate/sim";

export function heartbeats(context: ExerciseContext): Exercise {
  const devices = ["pump", "valve", "meter"].map((name) => ({ name, arrivals: 0, unknown: 0 }));
  return {
    *run(client) {
      const device = client.rng.pick(devices);
      const result = yield* client.command(["PRESENCE.BEAT", device.name, 1 + client.rng.integer(200)]);
      if (result.kind === "unknown") device.unknown++;
      else if (result.kind === "reply") device.arrivals += Number(replyValue(result.reply));
    },
    check({ query }) {
      const read = (...words: readonly string[]): number => Number(replyValue(query(...words)));
      for (const { arrivals, name, unknown } of devices) {
        const ended = read("HGET", "presence:losses", name) + read("PRESENCE.HAS", name);
        if (ended < arrivals || ended > arrivals + unknown)
          context.fail(`${name}: ${arrivals} arrivals, ${ended} in the state`);
      }
    },
  };
}
