// Geo commands. Positions are the scores of a sorted set, as in Redis.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  type CommandFamily,
  doubleArgument,
  FIRST_KEY,
  int64,
  integer,
  type KeySpec,
  NULL,
  NULL_ARRAY,
  type Reply,
  syntaxError,
  TWO_KEYS,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import {
  distanceBetween,
  distanceInside,
  geohashOf,
  LATITUDES,
  LONGITUDES,
  type Position,
  positionOf,
  type Shape,
  scoreOf,
  scoresAround,
} from "./geohash.ts";
import {
  compareScored,
  packScore,
  readSortedSet,
  type ScoredMember,
  type SortedSet,
  storeSortedSet,
} from "./sorted-set.ts";
import { addMembers } from "./zsets.ts";

/** The length of each distance unit of the geo commands, in metres. */
const UNITS: ReadonlyMap<string, number> = new Map([
  ["m", 1],
  ["km", 1000],
  ["ft", 0.3048],
  ["mi", 1609.34],
]);

function unitArgument(arg: ByteString): number {
  const metres = UNITS.get(word(arg));
  if (metres === undefined) throw errors.geoUnit();
  return metres;
}

function positionArguments(longitudeWord: ByteString, latitudeWord: ByteString): Position {
  const longitude = doubleArgument(longitudeWord);
  const latitude = doubleArgument(latitudeWord);
  const isOnMap =
    longitude >= LONGITUDES.min &&
    longitude <= LONGITUDES.max &&
    latitude >= LATITUDES.min &&
    latitude <= LATITUDES.max;
  if (isOnMap) return { longitude, latitude };
  throw errors.geoPosition(sixDigits(longitude), sixDigits(latitude));
}

/** Formats a number with six decimal places, like C's `%f`. */
function sixDigits(value: number): string {
  if (!Number.isFinite(value)) return value > 0 ? "inf" : "-inf";
  if (Object.is(value, -0)) return "-0.000000";
  return Math.abs(value) < 1e21 ? value.toFixed(6) : `${BigInt(value)}.000000`;
}

function lengthArgument(arg: ByteString, what: "radius" | "width" | "height"): number {
  return doubleArgument(arg, () => errors.geoLengthNotNumeric(what));
}

/** Parses a radius and its unit. Returns the radius in metres, and the metres per unit. */
function radiusArgument(
  lengthWord: ByteString,
  unitWord: ByteString,
): { readonly radius: number; readonly unit: number } {
  const radius = lengthArgument(lengthWord, "radius");
  if (radius < 0) throw errors.radiusNegative();
  const unit = unitArgument(unitWord);
  return { radius: radius * unit, unit };
}

function memberPosition(set: SortedSet | undefined, member: ByteString): Position | undefined {
  const score = set?.score(member);
  return score === undefined ? undefined : positionOf(score);
}

/**
 * Returns the position of the sorted-set member that a geo search uses as its centre. Throws if the set exists but lacks the
 * member. If the set is missing, it returns longitude and latitude 0.
 */
function centreMember(set: SortedSet | undefined, member: ByteString): Position {
  const position = memberPosition(set, member);
  if (position === undefined && set !== undefined) throw errors.geoMember();
  return position ?? { longitude: 0, latitude: 0 };
}

const distanceText = (metres: number, unit: number): ByteString => (Math.round((metres / unit) * 1e4) / 1e4).toFixed(4);

function coordinatesReply({ longitude, latitude }: Position): Reply {
  const decimal = (degrees: number): Reply => ({
    kind: "decimal",
    text: degrees.toFixed(17).replace(/\.?0{1,17}$/, ""),
  });
  return array([decimal(longitude), decimal(latitude)]);
}

interface SearchOptions {
  readonly centre: Position | undefined;
  readonly size:
    | { readonly kind: "circle"; readonly radius: number }
    | { readonly kind: "box"; readonly width: number; readonly height: number }
    | undefined;
  /** Metres per unit of distances in the result. */
  readonly unit: number;
  readonly order: "ascending" | "descending" | undefined;
  /** The maximum number of members in the result; 0 means all. */
  readonly count: number;
  /** Whether to stop at the first `count` matching members instead of finding the closest ones. */
  readonly any: boolean;
  readonly withDistance: boolean;
  readonly withHash: boolean;
  readonly withCoordinates: boolean;
  readonly target: ByteString | undefined;
  readonly storesDistances: boolean;
}

type SearchName =
  "GEORADIUS" | "GEORADIUS_RO" | "GEORADIUSBYMEMBER" | "GEORADIUSBYMEMBER_RO" | "GEOSEARCH" | "GEOSEARCHSTORE";

/**
 * Parses the optional arguments of a geo search command, such as GEORADIUS or GEOSEARCH. `given` holds the settings that the
 * caller already knows from the command's name and its required arguments, such as the centre and the radius of GEORADIUS.
 */
function searchOptions(
  name: SearchName,
  args: Arguments,
  set: SortedSet | undefined,
  given: Partial<SearchOptions>,
): SearchOptions {
  const isSearch = name.startsWith("GEOSEARCH");
  const canStore = name === "GEORADIUS" || name === "GEORADIUSBYMEMBER";
  let { centre, size, unit = 1, target } = given;
  let source: "member" | "position" | undefined;
  let order: SearchOptions["order"];
  let count: number = 0;
  let any = false;
  let withDistance = false;
  let withHash = false;
  let withCoordinates = false;
  let storesDistances = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    const left = args.length - at - 1;
    if (option === "withdist") withDistance = true;
    else if (option === "withhash") withHash = true;
    else if (option === "withcoord") withCoordinates = true;
    else if (option === "any") any = true;
    else if (option === "asc") order = "ascending";
    else if (option === "desc") order = "descending";
    else if (option === "count" && left >= 1) {
      count = Number(int64(args[++at]!));
      if (count <= 0) throw errors.countNotAboveZero();
    } else if (canStore && (option === "store" || option === "storedist") && left >= 1) {
      target = args[++at]!;
      storesDistances = option === "storedist";
    } else if (name === "GEOSEARCHSTORE" && option === "storedist") storesDistances = true;
    else if (isSearch && option === "frommember" && left >= 1 && source !== "position") {
      source = "member";
      centre = centreMember(set, args[++at]!);
    } else if (isSearch && option === "fromlonlat" && left >= 2 && source !== "member") {
      source = "position";
      centre = positionArguments(args[at + 1]!, args[at + 2]!);
      at += 2;
    } else if (isSearch && option === "byradius" && left >= 2 && size?.kind !== "box") {
      const found = radiusArgument(args[at + 1]!, args[at + 2]!);
      size = { kind: "circle", radius: found.radius };
      unit = found.unit;
      at += 2;
    } else if (isSearch && option === "bybox" && left >= 3 && size?.kind !== "circle") {
      const width = lengthArgument(args[at + 1]!, "width");
      const height = lengthArgument(args[at + 2]!, "height");
      if (height < 0 || width < 0) throw errors.boxNegative();
      unit = unitArgument(args[at + 3]!);
      size = { kind: "box", width: width * unit, height: height * unit };
      at += 3;
    } else throw syntaxError();
  }
  if (target !== undefined && (withDistance || withHash || withCoordinates)) {
    throw name === "GEOSEARCHSTORE" ? errors.searchStoreWithDetails() : errors.radiusStoreWithDetails();
  }
  if (isSearch && centre === undefined) throw errors.geoCenter(name);
  if (isSearch && size === undefined) throw errors.geoShape(name);
  if (any && count === 0) throw errors.anyWithoutCount();
  return {
    centre,
    size,
    unit,
    order: order ?? (count > 0 && !any ? "ascending" : undefined),
    count,
    any,
    withDistance,
    withHash,
    withCoordinates,
    target,
    storesDistances,
  };
}

interface Found extends ScoredMember {
  readonly position: Position;
  /** The distance from the centre of the search, in metres. */
  readonly distance: number;
}

const POSITION_STEPS = 4;

/** Returns the members inside a shape. Stops after `limit` members, unless `limit` is 0. */
function membersInside({ meter }: CommandContext, set: SortedSet, shape: Shape, limit: number): Found[] {
  const found: Found[] = [];
  const { index } = set.collection;
  for (const { min, max } of scoresAround(shape)) {
    const first = index.rank(packScore(min));
    const count = index.rank(packScore(max)) - first;
    for (const { member, score } of set.slice({ first, count })) {
      meter.step(POSITION_STEPS);
      const position = positionOf(score);
      const distance = distanceInside(shape, position);
      if (distance === undefined) continue;
      found.push({ member, score, position, distance });
      if (limit > 0 && found.length >= limit) return found;
    }
  }
  return found;
}

function search(context: CommandContext, set: SortedSet | undefined, options: SearchOptions): Reply {
  const { centre, size, unit, order, count, any, target } = options;
  const found = set === undefined ? [] : membersInside(context, set, { ...size!, centre: centre! }, any ? count : 0);
  if (order !== undefined) {
    const sign = order === "ascending" ? 1 : -1;
    found.sort((left, right) => sign * (left.distance - right.distance));
  }
  const chosen = count === 0 ? found : found.slice(0, count);
  if (target !== undefined) {
    const members = chosen.map(({ member, score, distance }) => ({
      member,
      score: options.storesDistances ? distance / unit : score,
    }));
    storeSortedSet(context, target, members.sort(compareScored), "geosearchstore");
    return integer(members.length);
  }
  const { withDistance, withHash, withCoordinates } = options;
  if (!withDistance && !withHash && !withCoordinates) return array(chosen.map(({ member }) => bulk(member)));
  return array(
    chosen.map(({ member, score, position, distance }) =>
      array([
        bulk(member),
        ...(withDistance ? [bulk(distanceText(distance, unit))] : []),
        ...(withHash ? [integer(Math.trunc(score))] : []),
        ...(withCoordinates ? [coordinatesReply(position)] : []),
      ]),
    ),
  );
}

function searchAround(name: SearchName): CommandDefinition["run"] {
  return (context, [key, ...args]) => {
    const set = readSortedSet(context, key!);
    const centre = positionArguments(args[0]!, args[1]!);
    const { radius, unit } = radiusArgument(args[2]!, args[3]!);
    const given = { centre, size: { kind: "circle", radius } as const, unit };
    return search(context, set, searchOptions(name, args.slice(4), set, given));
  };
}

function searchAroundMember(name: SearchName): CommandDefinition["run"] {
  return (context, [key, ...args]) => {
    const set = readSortedSet(context, key!);
    // If the key is missing, Redis does not check the radius.
    if (set === undefined) return search(context, set, searchOptions(name, args.slice(3), set, {}));
    const centre = centreMember(set, args[0]!);
    const { radius, unit } = radiusArgument(args[1]!, args[2]!);
    const given = { centre, size: { kind: "circle", radius } as const, unit };
    return search(context, set, searchOptions(name, args.slice(3), set, given));
  };
}

/**
 * Returns a function that finds the positions of the keys in a GEORADIUS command: the key that is searched, and the destination
 * after the last STORE or STOREDIST. `options` is the position of the command's first option.
 */
function radiusKeys(options: number): KeySpec {
  return (words) => {
    let target: number | undefined;
    for (let at = options; at + 1 < words.length; at++)
      if (["store", "storedist"].includes(word(words[at]))) target = ++at;
    return target === undefined ? [1] : [1, target];
  };
}

const CITIES = {
  run: "GEOADD cities 4.90 52.37 Amsterdam 5.12 52.09 Utrecht 5.57 50.64 Liege",
  reply: "(integer) 3",
};
const RESULT_OPTIONS = "[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]";

export const geoCommands: CommandFamily = {
  name: "geo",
  title: "Geo",
  commands: [
    {
      name: "GEOADD",
      arity: -5,
      flags: ["write", "grows"],
      keys: FIRST_KEY,
      summary:
        "Sets the positions of members and returns the number of new members, or with CH the number of changed ones. The key is a sorted set.",
      syntax: "GEOADD key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]",
      examples: [CITIES, { run: "ZRANGE cities 0 -1", reply: '1) "Liege"\n2) "Amsterdam"\n3) "Utrecht"' }],
      run(context, [key, ...args]) {
        const options = args.findIndex((arg) => !["nx", "xx", "ch"].includes(word(arg)));
        const start = options < 0 ? args.length : options;
        const words = new Set(args.slice(0, start).map(word));
        if ((args.length - start) % 3 !== 0 || (words.has("nx") && words.has("xx"))) throw syntaxError();
        const scored: ByteString[] = [];
        for (let at = start; at < args.length; at += 3)
          scored.push(String(scoreOf(positionArguments(args[at]!, args[at + 1]!))), args[at + 2]!);
        return addMembers(context, [key!, ...args.slice(0, start), ...scored], false);
      },
    },
    {
      name: "GEODIST",
      arity: -4,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Returns the distance between two members; null if one is missing.",
      syntax: "GEODIST key member1 member2 [M | KM | FT | MI]",
      examples: [CITIES, { run: "GEODIST cities Amsterdam Utrecht KM", reply: '"34.5621"' }],
      run(context, [key, from, to, unitWord, ...rest]) {
        if (rest.length > 0) throw syntaxError();
        const unit = unitWord === undefined ? 1 : unitArgument(unitWord);
        const set = readSortedSet(context, key!);
        const start = memberPosition(set, from!);
        const end = memberPosition(set, to!);
        return start === undefined || end === undefined ? NULL : bulk(distanceText(distanceBetween(start, end), unit));
      },
    },
    {
      name: "GEOHASH",
      arity: -2,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Returns the standard geohashes of members.",
      syntax: "GEOHASH key [member [member ...]]",
      examples: [CITIES, { run: "GEOHASH cities Utrecht Paris", reply: '1) "u178kd8q0x0"\n2) (nil)' }],
      run(context, [key, ...members]) {
        const set = readSortedSet(context, key!);
        return array(
          members.map((member) => {
            const position = memberPosition(set, member);
            return position === undefined ? NULL : bulk(geohashOf(position));
          }),
        );
      },
    },
    {
      name: "GEOPOS",
      arity: -2,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Returns the longitudes and latitudes of members.",
      syntax: "GEOPOS key [member [member ...]]",
      examples: [
        CITIES,
        {
          run: "GEOPOS cities Utrecht Paris",
          reply: '1) 1) "5.12000173330307007"\n   2) "52.08999883421191157"\n2) (nil)',
        },
      ],
      run(context, [key, ...members]) {
        const set = readSortedSet(context, key!);
        return array(
          members.map((member) => {
            const position = memberPosition(set, member);
            return position === undefined ? NULL_ARRAY : coordinatesReply(position);
          }),
        );
      },
    },
    {
      name: "GEORADIUS",
      arity: -6,
      flags: ["write", "grows"],
      keys: radiusKeys(6),
      summary: "Returns the members within a radius around a position, or stores them. GEOSEARCH can do the same.",
      syntax: `GEORADIUS key longitude latitude radius <M | KM | FT | MI> ${RESULT_OPTIONS} [STORE key | STOREDIST key]`,
      examples: [CITIES, { run: "GEORADIUS cities 5 52 50 KM ASC", reply: '1) "Utrecht"\n2) "Amsterdam"' }],
      run: searchAround("GEORADIUS"),
    },
    {
      name: "GEORADIUS_RO",
      arity: -6,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Same as GEORADIUS without STORE.",
      syntax: `GEORADIUS_RO key longitude latitude radius <M | KM | FT | MI> ${RESULT_OPTIONS}`,
      examples: [CITIES, { run: "GEORADIUS_RO cities 5 52 20 KM", reply: '1) "Utrecht"' }],
      run: searchAround("GEORADIUS_RO"),
    },
    {
      name: "GEORADIUSBYMEMBER",
      arity: -5,
      flags: ["write", "grows"],
      keys: radiusKeys(5),
      summary: "Returns the members within a radius around a member, or stores them. GEOSEARCH can do the same.",
      syntax: `GEORADIUSBYMEMBER key member radius <M | KM | FT | MI> ${RESULT_OPTIONS} [STORE key | STOREDIST key]`,
      examples: [CITIES, { run: "GEORADIUSBYMEMBER cities Utrecht 50 KM STORE near", reply: "(integer) 2" }],
      run: searchAroundMember("GEORADIUSBYMEMBER"),
    },
    {
      name: "GEORADIUSBYMEMBER_RO",
      arity: -5,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary: "Same as GEORADIUSBYMEMBER without STORE.",
      syntax: `GEORADIUSBYMEMBER_RO key member radius <M | KM | FT | MI> ${RESULT_OPTIONS}`,
      examples: [CITIES, { run: "GEORADIUSBYMEMBER_RO cities Utrecht 10 KM", reply: '1) "Utrecht"' }],
      run: searchAroundMember("GEORADIUSBYMEMBER_RO"),
    },
    {
      name: "GEOSEARCH",
      arity: -7,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns the members in a circle or in a rectangle around a member or a position. With COUNT, the closest ones, or with ANY the first ones that are found.",
      syntax: `GEOSEARCH key <FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI>> ${RESULT_OPTIONS}`,
      examples: [
        CITIES,
        {
          run: "GEOSEARCH cities FROMMEMBER Utrecht BYBOX 100 100 KM ASC WITHDIST",
          reply: '1) 1) "Utrecht"\n   2) "0.0000"\n2) 1) "Amsterdam"\n   2) "34.5621"',
        },
      ],
      run(context, [key, ...args]) {
        const set = readSortedSet(context, key!);
        return search(context, set, searchOptions("GEOSEARCH", args, set, {}));
      },
    },
    {
      name: "GEOSEARCHSTORE",
      arity: -8,
      flags: ["write", "grows"],
      keys: TWO_KEYS,
      summary:
        "Stores the result of GEOSEARCH as a sorted set and returns the number of members. With STOREDIST, the scores are distances.",
      syntax:
        "GEOSEARCHSTORE destination source <FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI>> [COUNT count [ANY]] [ASC | DESC] [STOREDIST]",
      examples: [
        CITIES,
        { run: "GEOSEARCHSTORE near cities FROMLONLAT 5 52 BYRADIUS 50 KM", reply: "(integer) 2" },
        { run: "ZRANGE near 0 -1", reply: '1) "Amsterdam"\n2) "Utrecht"' },
      ],
      run(context, [target, source, ...args]) {
        const set = readSortedSet(context, source!);
        return search(context, set, searchOptions("GEOSEARCHSTORE", args, set, { target: target! }));
      },
    },
  ],
};
