// Measures the load of a command (`TimedWork.load`), by which its replica shares the log among its clients. No result of the machine
// depends on it.
import type { Budget } from "../accounts/budget.ts";
import type { MachineConfig } from "../base/config.ts";
import type { RateLimits } from "../cluster/rate-limits.ts";

interface LoadParts {
  readonly budget: Budget;
  readonly config: MachineConfig;
  readonly rateLimits: RateLimits;
}

export class LoadMeter {
  /** The size of the command's reply. */
  replyBytes = 0;
  #steps = 0;
  #writtenBytes = 0;
  #readBytes = 0;

  begin({ budget, rateLimits }: LoadParts): void {
    this.replyBytes = 0;
    this.#steps = budget.usedSteps;
    this.#writtenBytes = budget.usedBytes;
    this.#readBytes = budget.usedReadBytes;
    rateLimits.takeLoad();
    rateLimits.takeByteSeconds();
  }

  end({ budget, config, rateLimits }: LoadParts): number {
    return Math.max(
      rateLimits.takeLoad(),
      (budget.usedSteps - this.#steps) / config.stepsPerCommit,
      (budget.usedBytes - this.#writtenBytes) / config.writtenBytesPerCommit,
      (budget.usedReadBytes - this.#readBytes) / config.readBytesPerCommit,
      this.replyBytes / config.replyBytesPerCommit,
    );
  }
}
