// The Unicode data that search needs, as fixed tables, because JavaScript's own tables change with the version of Node.js.
import { type ByteString, utf8 } from "@quorate/machine";

/** The number of bytes of the UTF-8 character at an offset; 0 if the bytes are invalid. */
export function widthAt(text: ByteString, at: number): number {
  const first = text.charCodeAt(at);
  if (first < 0x80) return 1;
  const width = first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0;
  for (let next = 1; next < width; next++) if ((text.charCodeAt(at + next) & 0xc0) !== 0x80) return 0;
  if (width < 3) return width;
  const point = pointAt(text, at, width);
  const isValid =
    width === 3 ? point >= 0x800 && (point < 0xd800 || point > 0xdfff) : point >= 0x10000 && point < 0x110000;
  return isValid ? width : 0;
}

/**
 * Returns the code point of the UTF-8 character of `width` bytes at an offset. An invalid byte, which has the width 0, gives
 * U+FFFD.
 */
export function pointAt(text: ByteString, at: number, width: number): number {
  if (width < 2) return width === 0 ? 0xfffd : text.charCodeAt(at);
  let point = text.charCodeAt(at) & (0xff >> (width + 1));
  for (let next = 1; next < width; next++) point = (point << 6) | (text.charCodeAt(at + next) & 0x3f);
  return point;
}

export function pointsOf(text: ByteString): number[] {
  const points: number[] = [];
  for (let at = 0, width = 0; at < text.length; at += width || 1)
    points.push(pointAt(text, at, (width = widthAt(text, at))));
  return points;
}

type Ranges = readonly (readonly [first: number, last: number])[];

const isIn = (ranges: Ranges, point: number): boolean =>
  ranges.some(([first, last]) => point >= first && point <= last);

/** The ranges of non-ASCII code points that separate words: spaces and punctuation. */
const SEPARATORS: Ranges = [
  [0x80, 0xa9],
  [0xab, 0xb1],
  [0xb6, 0xb8],
  [0xbb, 0xbb],
  [0xbf, 0xbf],
  [0xd7, 0xd7],
  [0xf7, 0xf7],
  [0x2000, 0x206f],
  [0x2190, 0x21ff],
  [0x2500, 0x25ff],
  [0x3000, 0x3004],
  [0x3008, 0x3020],
  [0x30fb, 0x30fb],
  [0xfe30, 0xfe6f],
  [0xff00, 0xff0f],
  [0xff1a, 0xff20],
  [0xff3b, 0xff40],
  [0xff5b, 0xff65],
];

/** The code point ranges of the scripts without spaces between words: Han, Hiragana and Katakana. */
const UNSPACED: Ranges = [
  [0x3005, 0x3007],
  [0x3040, 0x30ff],
  [0x3400, 0x4dbf],
  [0x4e00, 0x9fff],
  [0xf900, 0xfaff],
  [0x20000, 0x3ffff],
];

const ASCII_LETTERS = Array.from({ length: 0x80 }, (_, code) => /\w/.test(String.fromCharCode(code)));

export const isSeparator = (point: number): boolean => (point < 0x80 ? !ASCII_LETTERS[point] : isIn(SEPARATORS, point));

export const isUnspaced = (point: number): boolean => point >= 0x3005 && isIn(UNSPACED, point);

/**
 * The ranges for case folding: the capitals of Latin, Greek, Cyrillic and Armenian, and full-width letters and digits. Adding
 * `distance` gives the folded code point. In a range with the stride 2, capitals and small letters alternate.
 */
const FOLDS: readonly (readonly [first: number, last: number, distance: number, stride: 1 | 2])[] = [
  [0x41, 0x5a, 32, 1],
  [0xc0, 0xd6, 32, 1],
  [0xd8, 0xde, 32, 1],
  [0x100, 0x12e, 1, 2],
  [0x132, 0x136, 1, 2],
  [0x139, 0x147, 1, 2],
  [0x14a, 0x176, 1, 2],
  [0x178, 0x178, -121, 1],
  [0x179, 0x17d, 1, 2],
  [0x1a0, 0x1a4, 1, 2],
  [0x1af, 0x1af, 1, 1],
  [0x1cd, 0x1db, 1, 2],
  [0x1f8, 0x21e, 1, 2],
  [0x386, 0x386, 38, 1],
  [0x388, 0x38a, 37, 1],
  [0x38c, 0x38c, 64, 1],
  [0x38e, 0x38f, 63, 1],
  [0x391, 0x3a1, 32, 1],
  [0x3a3, 0x3ab, 32, 1],
  [0x3c2, 0x3c2, 1, 1],
  [0x400, 0x40f, 80, 1],
  [0x410, 0x42f, 32, 1],
  [0x460, 0x480, 1, 2],
  [0x48a, 0x4be, 1, 2],
  [0x4d0, 0x52e, 1, 2],
  [0x531, 0x556, 48, 1],
  [0x1e00, 0x1e94, 1, 2],
  [0x1ea0, 0x1efe, 1, 2],
  [0xff10, 0xff19, -0xfee0, 1],
  [0xff21, 0xff3a, -0xfec0, 1],
  [0xff41, 0xff5a, -0xfee0, 1],
];

const FOLDED = new Map<number, ByteString>();
for (const [first, last, distance, stride] of FOLDS)
  for (let point = first; point <= last; point += stride)
    FOLDED.set(point, utf8(String.fromCharCode(point + distance)));

const NOT_ASCII = /[\x80-\xff]/;

/** Returns a UTF-8 text in lower case. */
export function folded(text: ByteString): ByteString {
  if (!NOT_ASCII.test(text)) return text.toLowerCase();
  const parts: ByteString[] = [];
  let kept = 0;
  for (let at = 0, width = 0; at < text.length; at += width || 1) {
    width = widthAt(text, at);
    const small = FOLDED.get(pointAt(text, at, width));
    if (small === undefined) continue;
    parts.push(text.slice(kept, at), small);
    kept = at + width;
  }
  return parts.join("") + text.slice(kept);
}
