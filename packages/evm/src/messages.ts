// Runs a message and all its nested calls. The frames are in an array: 1,024 recursive calls could overflow JavaScript's stack,
// at a depth that differs between processes.
import { CODE_BYTES_MAX } from "./code.ts";
import { type Environment, Frame, isCreation, type Message, tracedCall } from "./frame.ts";
import { interpret } from "./interpreter.ts";
import { Halted } from "./meter.ts";
import { precompileAt } from "./precompiles/index.ts";

const CODE_BYTE_GAS = 200;
/** The byte with which new contract code must not begin (EIP-3541). */
const RESERVED_FIRST_BYTE = 0xef;

/**
 * Runs a contract call or creation, including all nested calls, to completion. Returns its call frame, which has the status, the
 * output and the remaining gas.
 */
export function runMessage(environment: Environment, message: Message): Frame {
  const { tracer } = environment;
  const callers: Frame[] = [];
  let frame = begin(environment, message);
  for (;;) {
    const inner = advance(frame);
    if (inner !== undefined) {
      callers.push(frame);
      frame = begin(environment, inner);
      continue;
    }
    tracer?.stop?.();
    if (frame.status === "success" && isCreation(frame.message)) depositCode(frame);
    if (frame.status !== "success") environment.journal.rollback(frame.savepoint);
    tracer?.exit?.(frame.status!, frame.gas, frame.output);
    const caller = callers.pop();
    if (caller === undefined) return frame;
    resume(caller, frame);
    frame = caller;
  }
}

function begin(environment: Environment, message: Message): Frame {
  const { journal, tracer } = environment;
  const { caller, self, value } = message;
  tracer?.enter?.(tracedCall(message));
  const frame = new Frame(environment, message);
  if (isCreation(message)) {
    if (journal.isOccupied(self)) frame.end("address-collision");
    journal.set(self, "nonce", 1n);
    journal.set(self, "isCreated", true);
  }
  if (message.movesValue) journal.transfer(caller, self, value);
  return frame;
}

function advance(frame: Frame): Message | undefined {
  if (frame.status !== undefined) return undefined;
  const { message, environment } = frame;
  try {
    const precompile = precompileAt(message.target.address, environment.usesCancun);
    if (precompile === undefined) return interpret(frame);
    frame.charge(precompile.gas(message.input, environment));
    environment.meter.spend(precompile.steps(message.input));
    const output = precompile.run(message.input, environment);
    return output === undefined ? frame.end("precompile-failed") : frame.end("success", output);
  } catch (error) {
    if (error instanceof Halted) return frame.end(error.reason);
    throw error;
  }
}

function depositCode(frame: Frame): undefined {
  const { output } = frame;
  if (output.length > (frame.environment.block.codeBytesMax ?? CODE_BYTES_MAX)) return frame.end("code-too-large");
  if (output[0] === RESERVED_FIRST_BYTE) return frame.end("invalid-code");
  if ((frame.gas -= CODE_BYTE_GAS * output.length) < 0) return frame.end("out-of-gas");
  frame.environment.journal.setCode(frame.message.self, output);
}

function resume(caller: Frame, { status, gas, output, message }: Frame): undefined {
  // No calling contract may continue, because its result would depend on the step limit.
  if (status === "out-of-steps") return caller.end(status);
  caller.gas += gas;
  if (isCreation(message) && status === "success") return caller.push(message.self.word);
  caller.returnData = output;
  if (!isCreation(message)) caller.returnArea.set(output.subarray(0, caller.returnArea.length));
  caller.push(status === "success" ? 1n : 0n);
}
