// The payload of a block: each command follows its length, which has 32 bits, little-endian.

/** The size in bytes of the length prefix of each command in a payload. */
export const COMMAND_OVERHEAD = 4;

/**
 * Returns the end offset of the command whose length prefix is at offset `at`. The length prefix of the next command begins
 * there.
 */
export function commandEnd(payload: Uint8Array, at: number): number {
  const length = payload[at]! | (payload[at + 1]! << 8) | (payload[at + 2]! << 16) | (payload[at + 3]! << 24);
  return at + COMMAND_OVERHEAD + length;
}

/** Splits a valid payload into its commands, without copying them. */
export function commandsOf(payload: Uint8Array): Uint8Array[] {
  const commands: Uint8Array[] = [];
  for (let at = 0; at < payload.length;) {
    const end = commandEnd(payload, at);
    commands.push(payload.subarray(at + COMMAND_OVERHEAD, end));
    at = end;
  }
  return commands;
}

/** Whether the bytes are a well-formed payload with exactly this number of commands. */
export function isPayload(bytes: Uint8Array, commands: number): boolean {
  let count = 0;
  for (let at = 0; at < bytes.length; count++) {
    const end = commandEnd(bytes, at);
    if (end < at + COMMAND_OVERHEAD || end > bytes.length) return false;
    at = end;
  }
  return count === commands;
}
