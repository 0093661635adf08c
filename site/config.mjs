// The settings of VitePress. The sidebar comes from the index of the documentation.
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { anchorOf } from "../scripts/docs/anchor.ts";

export function configure({ base, outDir }) {
  const lesson = (text, name) => ({ text, link: `/learn/#/${name}`, target: "_self" });
  return {
    base,
    outDir,
    title: "Quorate",
    description:
      "A leaderless key-value store for state that you cannot afford to lose. It serves your Redis and etcd clients.",
    head: [["link", { rel: "icon", href: `${base}learn/console/icon.svg` }]],
    ignoreDeadLinks: [/^http:\/\/(127\.0\.0\.1|localhost)/],
    markdown: { html: false, attrs: { disable: true }, anchor: { slugify: anchorOf }, config: keepBraces },
    themeConfig: {
      logo: "/learn/console/icon.svg",
      nav: [
        { text: "Docs", link: "/docs/" },
        lesson("Tour", "tour"),
        lesson("Playground", "playground"),
        { text: "中文", link: "/README.zh" },
      ],
      sidebar: sidebar(),
      search: { provider: "local", options: { detailedView: true, miniSearch: { options: { tokenize } } } },
    },
  };
}

/**
 * Splits text into words for the search index. It uses `Intl.Segmenter`, because Chinese has no spaces between words. The browser
 * receives this function as source text, so it must not call other functions of this file.
 */
function tokenize(text) {
  const segments = [...new Intl.Segmenter("zh", { granularity: "word" }).segment(text)];
  return segments.filter(({ isWordLike }) => isWordLike).map(({ segment }) => segment);
}

/** Renders inline code with `v-pre`, because Vue would otherwise evaluate `{{ }}` in it. */
function keepBraces(markdown) {
  markdown.renderer.rules.code_inline = (tokens, at) =>
    `<code v-pre>${markdown.utils.escapeHtml(tokens[at].content)}</code>`;
}

function sidebar() {
  const [, ...sections] = readFileSync(new URL("../docs/README.md", import.meta.url), "utf8").split(/^## /m);
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf("\n")),
    collapsed: false,
    items: [...section.matchAll(/\[([^\]]+)\]\(([^)#]+)\)/g)].map(([, text, target]) => ({
      text,
      link: posix.join("/docs", target).replace(/README\.md$|\.md$/, ""),
    })),
  }));
}
