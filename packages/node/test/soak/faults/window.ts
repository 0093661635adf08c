// Opens or closes a window of several rounds. It stays while the next faults occur.
import type { Fault, Soak } from "../soak.ts";

const WINDOWS = [2, 4, 16];

export const toggleWindow: Fault = (soak) => setWindow(soak, soak.replicas.window > 1 ? 1 : soak.rng.pick(WINDOWS));

export async function setWindow({ journal, replicas }: Soak, window: number): Promise<void> {
  if (window === replicas.window) return;
  journal.note(`change the window to ${window}`);
  await replicas.change(["MEMBER.WINDOW", String(window)]);
  replicas.window = window;
  journal.count("changes of the window");
}
