// What the views of the etcd page share.
import type { ComponentChildren } from "preact";
import { t } from "../preferences.ts";
import { linkTo, query } from "../route.ts";

export const parameter = (name: string): string => query.value.get(name) ?? "";

/** Returns a link to the current view with some of its URL parameters changed. */
export const linkWith = (changes: Readonly<Record<string, string>>): string =>
  linkTo("etcd", { ...Object.fromEntries(query.value), ...changes });

/** Formats a lease id in hexadecimal, as etcdctl prints it. */
export const printLease = (id: string): string => (/^\d+$/.test(id) ? BigInt(id).toString(16).padStart(16, "0") : id);

export function Problem({ text }: { readonly text: string }) {
  return text === "" ? null : (
    <p class="problem" role="alert">
      {text}
    </p>
  );
}

export function Facts({ facts }: { readonly facts: readonly (readonly [title: string, value: ComponentChildren])[] }) {
  return (
    <dl>
      {facts.map(([title, value]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** The links to the first and the next page of a list. `name` is the URL parameter that says where the page begins. */
export function Pages({ name, next }: { readonly name: string; readonly next: string | undefined }) {
  if (parameter(name) === "" && next === undefined) return null;
  return (
    <p class="pages">
      {parameter(name) !== "" && <a href={linkWith({ [name]: "" })}>{t("First page", "第一页")}</a>}
      {next !== undefined && <a href={linkWith({ [name]: next })}>{t("Next page", "下一页")}</a>}
    </p>
  );
}

/**
 * The header of the panel with the details of a key or a lease. It has a "Back" link, because on a phone the panel covers the
 * list. `name` is the URL parameter that selects the shown item, and the link clears it.
 */
export function DetailsHeader({ name, title }: { readonly name: string; readonly title: string }) {
  return (
    <header>
      <a class="back" href={linkWith({ [name]: "" })}>
        {t("Back", "返回")}
      </a>
      <h2>{title}</h2>
    </header>
  );
}
