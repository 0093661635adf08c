// Submits postponed commands again, by the rules of the real servers: first `RESUME`, and after its reply the postponed commands
// and those that have arrived meanwhile.
import { encodeCommand } from "@quorate/core";
import { bytesOf, POSTPONED, RESUME } from "@quorate/machine";
import type { CommandTicket } from "./state.ts";

type Submit = (command: Uint8Array, ticket: CommandTicket) => void;
type Waiting = Parameters<Submit>;

/**
 * The maximum number of commands that may wait while the replica prepares to resubmit commands that the state machine has
 * postponed. At this limit the replica counts as overloaded, and new commands fail.
 */
const WAITING_MAX = 64;

const RESUMPTION = encodeCommand({
  words: [bytesOf(RESUME)],
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});

export function withResubmissions(send: Submit): Submit {
  const postponed: Waiting[] = [];
  const held: Waiting[] = [];
  const takeAll = (): readonly Waiting[] => [...postponed.splice(0), ...held.splice(0)];

  function postpone(waiting: Waiting): void {
    if (postponed.push(waiting) > 1) return;
    send(RESUMPTION, {
      reply() {
        for (const each of takeAll()) submit(...each);
      },
      fail() {
        for (const [, ticket] of takeAll()) ticket.fail("not-applied");
      },
    });
  }

  function submit(command: Uint8Array, ticket: CommandTicket): void {
    if (postponed.length === 0)
      send(command, {
        mayRide: true,
        reply: (reply) => (reply === POSTPONED ? postpone([command, ticket]) : ticket.reply(reply)),
        fail: (outcome) => ticket.fail(outcome),
      });
    else if (postponed.length + held.length < WAITING_MAX) held.push([command, ticket]);
    else ticket.fail("not-applied");
  }

  return submit;
}
