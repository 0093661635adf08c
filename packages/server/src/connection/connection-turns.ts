// Lets one connection take turns at the gate. All servers run their commands through connections, so no command and no answer can
// continue after a wait without a turn, whatever the wait was for.
import type { GatedClient } from "../gate/gated-client.ts";

/** The parts of a client's place at the gate that the commands of a connection use. */
export type ClientAtGate = Pick<GatedClient, "hasTime" | "hold" | "nextTurn">;

export class ConnectionTurns {
  readonly #onTurn: () => void;
  /** In the state `granted`, the next step runs without asking the gate, so that each turn makes progress. */
  #state: "none" | "awaited" | "granted" = "none";

  /** `onTurn` must continue all work that `mayProceed` has stopped. */
  constructor(onTurn: () => void) {
    this.#onTurn = onTurn;
  }

  get isWaiting(): boolean {
    return this.#state === "awaited";
  }

  /**
   * Whether the next step may run now. If not, `onTurn` is called in the client's next turn. A caller in the same process has no
   * client, and never waits. `bytes` is the size of the reply that the step delivers.
   */
  mayProceed(client: ClientAtGate | undefined, bytes?: number): boolean {
    if (this.#state === "awaited") return false;
    if (this.#state === "granted" || client === undefined || client.hasTime(bytes)) {
      this.#state = "none";
      return true;
    }
    this.#state = "awaited";
    void client.nextTurn().then(() => {
      this.#state = "granted";
      this.#onTurn();
    });
    return false;
  }
}
