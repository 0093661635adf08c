// The commands of a block as bytes: each behind its length, 32 bits, little-endian.

/** Bytes that each command takes besides its own. */
export const COMMAND_OVERHEAD = 4;

/**
 * End of the command whose length stands at `at`; its bytes begin at `at + COMMAND_OVERHEAD`. The next command follows at
 * once. To read all of a payload, go on until its end.
 */
export function commandEnd(payload: Uint8Array, at: number): number {
  const length = payload[at]! | (payload[at + 1]! << 8) | (payload[at + 2]! << 16) | (payload[at + 3]! << 24);
  return at + COMMAND_OVERHEAD + length;
}

/** The commands of a valid payload, without copying them. */
export function commandsOf(payload: Uint8Array): Uint8Array[] {
  const commands: Uint8Array[] = [];
  for (let at = 0; at < payload.length; ) {
    const end = commandEnd(payload, at);
    commands.push(payload.subarray(at + COMMAND_OVERHEAD, end));
    at = end;
  }
  return commands;
}

/** Whether the bytes are exactly so many commands. */
export function isPayload(bytes: Uint8Array, commands: number): boolean {
  let count = 0;
  for (let at = 0; at < bytes.length; count++) {
    const end = commandEnd(bytes, at);
    if (end < at + COMMAND_OVERHEAD || end > bytes.length) return false;
    at = end;
  }
  return count === commands;
}
