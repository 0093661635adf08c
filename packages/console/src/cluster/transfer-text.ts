import type { TransferReport } from "@quorate/client/api";
import { bytes, duration } from "../format.ts";
import { t } from "../preferences.ts";

export function transferText(transfer: TransferReport): string {
  const { bytesPerSecond, doneBytes, remainingMs, sources } = transfer;
  const done = transfer.bytes === null ? bytes(doneBytes) : `${bytes(doneBytes)} / ${bytes(transfer.bytes)}`;
  const rate = `${bytes(bytesPerSecond)}/s`;
  const from = sources.map(({ name }) => name).join(", ");
  const left = remainingMs === null ? "" : t(`, ${duration(remainingMs)} left`, `，剩余 ${duration(remainingMs)}`);
  return t(`copies the state from ${from}: ${done} at ${rate}`, `正在从 ${from} 复制状态：${done}，${rate}`) + left;
}
