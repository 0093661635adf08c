import { useSignal } from "@preact/signals";
import { WINDOW_MAX } from "@quorate/core";
import { t } from "../preferences.ts";
import { MEMBERS_SHOWN_MAX } from "../simulation/link.ts";
import type { Conductor } from "./playground.tsx";

/** The form with the settings of the simulated cluster, its network and its clients. A change starts the run again. */
export function Settings({ conductor: { change, player } }: { readonly conductor: Conductor }) {
  const { clients, delayMs, fault, seed, stakes, window = 1 } = player.simulation.value.settings;
  const hasStakes = stakes.some((stake) => stake > 1);
  const problem = useSignal("");
  const attempt = (settings: Parameters<Conductor["change"]>[0]) => {
    problem.value = "";
    try {
      change(settings);
    } catch (error) {
      problem.value = (error as Error).message;
      change({ stakes, fault, window });
    }
  };
  const most = (all: readonly number[]) => Math.floor((all.reduce((sum, stake) => sum + stake, 0) - 1) / 2);
  const withStakes = (next: readonly number[]) => attempt({ stakes: next, fault: { byzantine: 0, crash: most(next) } });
  return (
    <section class="card settings-form">
      <h2>{t("The cluster", "集群设置")}</h2>
      <div class="row">
        <NumberField
          label={t("Members", "成员数")}
          value={stakes.length}
          min={1}
          max={MEMBERS_SHOWN_MAX}
          onChange={(count) => withStakes(Array.from({ length: count }, (_, at) => stakes[at] ?? 1))}
        />
        <NumberField
          label={hasStakes ? t("May crash (stake)", "可崩溃的权益") : t("May crash", "可崩溃")}
          value={fault.crash}
          min={0}
          max={most(stakes)}
          onChange={(crash) => attempt({ fault: { byzantine: 0, crash } })}
        />
        <NumberField
          label={t("Message delay, ms", "消息延迟（毫秒）")}
          value={delayMs}
          min={1}
          max={300}
          onChange={(value) => attempt({ delayMs: value })}
        />
        <NumberField
          label={t("Window, rounds", "窗口（轮）")}
          value={window}
          min={1}
          max={WINDOW_MAX}
          onChange={(value) => attempt({ window: value })}
        />
        <NumberField
          label={t("Clients", "客户端")}
          value={clients}
          min={0}
          max={20}
          onChange={(value) => attempt({ clients: value })}
        />
        <NumberField
          label={t("Seed", "种子")}
          value={seed}
          min={0}
          max={999_999}
          onChange={(value) => attempt({ seed: value })}
        />
        <label class="wide">
          {hasStakes ? t("Stake of each member", "各成员权益") : t("Weight of each member", "各成员权重")}
          <input
            value={stakes.join(" ")}
            onChange={({ currentTarget }) => {
              const next = currentTarget.value
                .trim()
                .split(/[\s,]+/)
                .map(Number);
              if (
                next.length <= MEMBERS_SHOWN_MAX &&
                next.every((stake) => Number.isInteger(stake) && stake >= 1 && stake <= 100)
              )
                withStakes(next);
              else {
                problem.value = t(
                  "Give each member a whole number from 1 to 100.",
                  "请为每个成员填写 1 到 100 的整数。",
                );
                currentTarget.value = stakes.join(" ");
              }
            }}
          />
        </label>
      </div>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      <p class="soft">
        {t(
          "The address of this page holds the settings and everything you do. Copy it to share the run.",
          "本页地址包含设置和你的所有操作。复制即可分享此次运行。",
        )}
      </p>
    </section>
  );
}

interface NumberFieldProps {
  readonly label: string;
  readonly value: number;
  readonly min: number;
  readonly max: number;
  readonly onChange: (value: number) => void;
}

export function NumberField({ label, max, min, onChange, value }: NumberFieldProps) {
  return (
    <label>
      {label}
      <input
        type="number"
        min={min}
        max={max}
        value={value}
        onChange={({ currentTarget }) => {
          const next = currentTarget.valueAsNumber;
          if (Number.isInteger(next)) onChange(Math.min(max, Math.max(min, next)));
          else currentTarget.value = String(value);
        }}
      />
    </label>
  );
}
