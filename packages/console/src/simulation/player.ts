// Plays a simulation: virtual time follows the clock of the page, some factor slower. Going back replays the run.
import { type Signal, signal } from "@preact/signals";
import type { Simulation } from "./scene.ts";

export const SPEEDS = [0.02, 0.1, 1] as const;

/**
 * The maximum real time by which one animation frame advances the simulation. Without this limit, the simulation would jump ahead
 * after the browser has paused the page.
 */
const FRAME_MS_MAX = 50;

export class Player<S extends Simulation> {
  readonly simulation: Signal<S>;
  /** The current virtual time. Views that read it are drawn again with each frame. */
  readonly time: Signal<number>;
  readonly isPlaying = signal(false);
  readonly speed = signal<number>(SPEEDS[1]);
  /** Creates a new simulation, and runs it up to the given virtual time. */
  readonly #create: (time: number) => S;
  readonly #end: number;
  #frame = 0;

  constructor(create: (time: number) => S, { end, start }: { readonly start: number; readonly end: number }) {
    this.#create = create;
    this.#end = end;
    this.simulation = signal(create(start));
    this.time = signal(start);
  }

  play(): void {
    if (this.isPlaying.value) return;
    this.isPlaying.value = true;
    let last = performance.now();
    const next = (now: number): void => {
      if (!this.isPlaying.value) return;
      this.seek(this.time.value + Math.min(FRAME_MS_MAX, Math.max(0, now - last)) * this.speed.value);
      last = now;
      if (this.time.value >= this.#end) this.pause();
      else this.#frame = requestAnimationFrame(next);
    };
    this.#frame = requestAnimationFrame(next);
  }

  pause(): void {
    this.isPlaying.value = false;
    cancelAnimationFrame(this.#frame);
  }

  seek(time: number): void {
    const wanted = Math.min(this.#end, Math.max(0, time));
    if (wanted < this.simulation.value.now) this.simulation.value = this.#create(wanted);
    else this.simulation.value.runUntil(wanted);
    this.time.value = wanted;
  }

  /** Replaces the simulation with a new one from `create`, at the given time. */
  reset(time: number): void {
    this.simulation.value = this.#create(time);
    this.time.value = time;
  }
}
