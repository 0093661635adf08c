/** Returns the URL fragment, without `#`, that GitHub generates for a Markdown heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{Letter}\p{Number}\- _]/gu, "")
    .replaceAll(" ", "-");
}
