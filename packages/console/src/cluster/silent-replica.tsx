import { useEffect, useState } from "preact/hooks";
import { duration } from "../format.ts";
import { t } from "../preferences.ts";
import { silentSince, status } from "./live.ts";

/** A banner that reports that the replica does not answer. The page keeps showing its last data. */
export function SilentReplica() {
  const [, tick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => tick((count) => count + 1), 1000);
    return () => clearInterval(timer);
  }, []);
  if (silentSince.value === 0) return null;
  const name = status.value?.replica.name ?? t("The replica", "副本");
  const time = duration(Date.now() - silentSince.value);
  return (
    <p class="banner" role="alert">
      {t(
        `${name} has not answered for ${time}. The page shows its last figures and tries again. The other replicas have this page, too.`,
        `${name} 已 ${time} 没有响应。页面显示最后的数据并会重试。其他副本上也有此页面。`,
      )}
    </p>
  );
}
