import type { TransferReport } from "@quorate/client/api";
import { printDuration } from "./print-duration.ts";

const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(bytes < 10 * 2 ** 20 ? 1 : 0);

export function printTransfer({ bytes, bytesPerSecond, doneBytes, remainingMs, sources }: TransferReport): string {
  const done = bytes === null ? mib(doneBytes) : `${mib(doneBytes)} of ${mib(bytes)}`;
  const from = sources.map(({ name }) => name).join(", ");
  const left = remainingMs === null ? "" : `, ${printDuration(remainingMs)} left`;
  return `${done} MiB at ${mib(bytesPerSecond)} MiB/s from ${from}${left}`;
}
