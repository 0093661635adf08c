// Starts the load generator in the network of the clients, and sends it requests.
import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import { endProcess, LOADER, startProcess } from "@quorate/test-kit";
import type { LoadReport, ProtocolName, Request, Response, Window } from "./load/messages.ts";
import type { Network } from "./network.ts";

export class LoadGenerator {
  readonly #network: Network;
  readonly #process: ChildProcess;
  #resolve: ((response: Response) => void) | undefined;
  #error: string | undefined;

  constructor(network: Network) {
    this.#network = network;
    const program = join(import.meta.dirname, "load/load-process.ts");
    const command = [process.execPath, "--conditions=@quorate/source", "--import", LOADER, program];
    this.#process = startProcess(network.atClients(command), { stdio: ["ignore", "inherit", "inherit", "ipc"] });
    this.#process.on("message", (response: Response) => this.#resolve?.(response));
    this.#process.on("error", (error) => this.#fail(error.message));
    this.#process.on("exit", (code, signal) => this.#fail(`the process ended with ${code ?? signal}`));
  }

  async connect(connections: number, protocol: ProtocolName, isChecked: boolean): Promise<void> {
    const targets = this.#network.members.map(({ http, redis }) => ({ http, redis }));
    await this.#request({ kind: "connect", protocol, targets, connections, isChecked });
  }

  async warmUp(writes: number): Promise<void> {
    await this.#request({ kind: "warm-up", writes });
  }

  async startSchedule(perSecond: number): Promise<void> {
    await this.#request({ kind: "start-schedule", perSecond });
  }

  /** Resolves when all connections to these replicas work again, or after `ms`. */
  async waitUntilServed(replicas: readonly number[], ms: number): Promise<void> {
    await this.#request({ kind: "wait-until-served", replicas, ms });
  }

  async findLeader(): Promise<number> {
    const response = await this.#request({ kind: "find-leader" });
    if (response.kind !== "leader") throw new Error(`unexpected response ${response.kind}`);
    return response.index;
  }

  async finish(windows: readonly Window[], history: string | undefined): Promise<LoadReport> {
    const response = await this.#request({ kind: "finish", windows, history });
    if (response.kind !== "finished") throw new Error(`unexpected response ${response.kind}`);
    return response.report;
  }

  async close(): Promise<void> {
    await endProcess(this.#process, "SIGKILL");
  }

  async #request(request: Request): Promise<Response> {
    const response = await new Promise<Response>((resolve) => {
      this.#resolve = resolve;
      if (this.#error !== undefined) this.#fail(this.#error);
      else this.#process.send(request);
    });
    if (response.kind === "failed") throw new Error(`load generator: ${request.kind} failed: ${response.message}`);
    return response;
  }

  #fail(message: string): void {
    this.#error = message;
    this.#resolve?.({ kind: "failed", message });
  }
}
