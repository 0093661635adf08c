// The feature level, and the progress of an upgrade. A raise cannot be undone, so the page leaves it to the command line.
import type { LevelReport } from "@quorate/client/api";
import { t } from "../preferences.ts";

export function Level({ current, members, possible }: LevelReport) {
  const lacking = members.flatMap(({ level, name }) => (level === current ? name : [])).join(", ");
  const isUpgrading = members.some(({ level }) => level > current);
  const next =
    possible > current
      ? t(
          `All members support level ${possible}. To use it, run quorate level raise.`,
          `所有成员均支持级别 ${possible}。运行 quorate level raise 即可启用。`,
        )
      : t(`A higher level needs an upgrade of ${lacking}.`, `更高的级别需要先升级 ${lacking}。`);
  return (
    <p class={isUpgrading ? "banner" : "soft"}>
      {t(`Feature level ${current}.`, `功能级别 ${current}。`)} {isUpgrading && next}
    </p>
  );
}
