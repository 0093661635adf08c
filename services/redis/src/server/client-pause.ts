// CLIENT PAUSE: the clients of this replica wait before their next command, or before their next write. Commands that the
// replica has already accepted continue.
import type { Route } from "./router.ts";

export type PauseMode = "all" | "write";

export class ClientPause {
  readonly #onEnd: () => void;
  #mode: PauseMode | undefined;
  #endsAt = 0;
  #timer: NodeJS.Timeout | undefined;

  /**
   * Creates the state of CLIENT PAUSE for one server. `onEnd` is called when a pause ends, and must let the waiting clients
   * continue.
   */
  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  /** Starts a pause. If a pause is already active, this can only make it longer or stricter. */
  begin(milliseconds: number, mode: PauseMode): void {
    this.#endsAt = Math.max(this.#endsAt, performance.now() + milliseconds);
    this.#mode = this.#mode === "all" ? "all" : mode;
    this.#setTimer();
  }

  #setTimer(): void {
    clearTimeout(this.#timer);
    // A timer of Node.js can fire up to 2 ms early.
    const onTimer = (): void => (performance.now() < this.#endsAt ? this.#setTimer() : this.end());
    this.#timer = setTimeout(onTimer, Math.max(0, this.#endsAt - performance.now())).unref();
  }

  end(): void {
    if (this.#mode === undefined) return;
    clearTimeout(this.#timer);
    this.#mode = undefined;
    this.#endsAt = 0;
    this.#onEnd();
  }

  /**
   * Whether the current CLIENT PAUSE makes a client wait before it runs the command that `route` describes. A pause of the mode
   * `all` holds every command. Any other pause holds writes and EXEC.
   */
  holds(route: Route | undefined): boolean {
    // A proxy would take a paused replica for a failed one.
    if (this.#mode === undefined || route?.name === "proxy") return false;
    if (this.#mode === "all") return true;
    const flags = route?.machineCommand?.flags;
    return flags?.includes("write") === true || route?.name === "exec";
  }
}
