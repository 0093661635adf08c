import { t } from "../preferences.ts";
import { type Player, SPEEDS } from "../simulation/player.ts";
import type { Simulation } from "../simulation/scene.ts";

interface ControlsProps<S extends Simulation> {
  readonly player: Player<S>;
  readonly end: number;
}

const STEP_MS = 5;

/** The buttons and the slider that play, step and rewind a simulation. */
export function Controls<S extends Simulation>({ end, player }: ControlsProps<S>) {
  const { isPlaying, speed, time } = player;
  const names = [t("very slow", "极慢"), t("slow", "慢"), t("real time", "实时")];
  return (
    <div class="controls">
      <button type="button" class="primary play" onClick={() => (isPlaying.value ? player.pause() : player.play())}>
        {isPlaying.value ? t("Pause", "暂停") : t("Play", "播放")}
      </button>
      <button
        type="button"
        onClick={() => {
          player.pause();
          player.seek(time.value + STEP_MS);
        }}
      >
        {t("Step", "单步")}
      </button>
      <fieldset class="segments" aria-label={t("Speed", "速度")}>
        {SPEEDS.map((each, at) => (
          <button key={each} type="button" aria-pressed={speed.value === each} onClick={() => (speed.value = each)}>
            {names[at]}
          </button>
        ))}
      </fieldset>
      <input
        type="range"
        min="0"
        max={Math.max(10_000, Math.min(end, Math.ceil(time.value / 10_000) * 10_000))}
        step="5"
        value={time.value}
        aria-label={t("Time; move it back to rewind", "时间；向左拖动可回退")}
        onInput={(event) => {
          player.pause();
          player.seek(event.currentTarget.valueAsNumber);
        }}
      />
      <output>{(time.value / 1000).toFixed(3)} s</output>
    </div>
  );
}
