// The page and its state live behind the # of the URL: `#/data?prefix=user:`. Every view can be linked.
import { computed, signal } from "@preact/signals";

const hash = signal(location.hash);
/**
 * A counter of navigations. It increases when a link is followed, but not when a page only updates its own URL parameters with
 * `replaceQuery`.
 */
export const navigations = signal(0);
addEventListener("hashchange", () => {
  hash.value = location.hash;
  navigations.value += 1;
});

const parts = computed(() => {
  const [path = "", query = ""] = hash.value.replace(/^#\/?/, "").split("?");
  return { path, query: new URLSearchParams(query) };
});

/** The path of the current page, such as `data`. It is empty for the first page. */
export const page = computed(() => parts.value.path);
export const query = computed(() => parts.value.query);

export function linkTo(path: string, parameters: Readonly<Record<string, string>> = {}): string {
  const text = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "")).toString();
  return `#/${path}${text === "" ? "" : `?${text}`}`;
}

/** Replaces the URL parameters of the current page, without a new entry in the browser's history. */
export function replaceQuery(parameters: Readonly<Record<string, string>>): void {
  history.replaceState(null, "", linkTo(page.peek(), parameters));
  hash.value = location.hash;
}
