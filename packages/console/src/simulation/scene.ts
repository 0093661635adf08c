// What a simulation shows at one moment, whatever protocol it runs.

export interface SceneMember {
  readonly name: string;
  readonly state: "ready" | "waiting" | "down";
  /** The member's network group. Members of different groups cannot reach each other. */
  readonly group: number;
  /** A short text below the member, such as the value that it stores. */
  readonly note: string;
  /** The member's role, if the simulation runs Raft. It is shown below the member, instead of the text in `note`. */
  readonly role?: "follower" | "candidate" | "leader";
  readonly isLeader?: boolean;
}

export interface SceneMessage {
  readonly from: number;
  readonly to: number;
  readonly sentAt: number;
  readonly arrivesAt: number;
  /** Whether the message carries commands of clients. Other messages carry only votes. */
  readonly hasCommands: boolean;
}

/** The answer to a client's write. */
export interface WriteResult {
  readonly member: number;
  readonly sentAt: number;
  readonly doneAt: number;
  readonly isAcknowledged: boolean;
}

/** A simulation that can be shown and played. */
export interface Simulation {
  readonly now: number;
  readonly members: readonly SceneMember[];
  readonly messages: readonly SceneMessage[];
  readonly results: readonly WriteResult[];
  runUntil(time: number): void;
}

const SHOWN_MS = 2_000;

/** Records the messages of a simulation, so that those in transit at a given time can be drawn. */
export class MessageTrace {
  #messages: SceneMessage[] = [];
  #cleanAt = SHOWN_MS;

  add(message: SceneMessage): void {
    if (message.sentAt > this.#cleanAt) {
      this.#messages = this.#messages.filter(({ arrivesAt }) => arrivesAt >= message.sentAt);
      this.#cleanAt = message.sentAt + SHOWN_MS;
    }
    this.#messages.push(message);
  }

  at(time: number): readonly SceneMessage[] {
    return this.#messages.filter(({ arrivesAt, sentAt }) => sentAt <= time && arrivesAt > time);
  }
}
