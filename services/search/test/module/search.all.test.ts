import { fastDigester, MemoryStore, restoreAsNew } from "@quorate/machine";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { stemOf } from "../../src/module/text/stem.ts";
import { folded } from "../../src/module/text/unicode.ts";
import { SearchDriver } from "./driver.ts";

const many = (count: number, make: (at: number) => string): string[][] =>
  Array.from({ length: count }, (_, at) => make(at).split(" "));

function library(options = ""): SearchDriver {
  const driver = new SearchDriver({ config: FEW_STEPS });
  driver.do(`FT.CREATE i ${options} SCHEMA title TEXT SORTABLE body TEXT tags TAG year NUMERIC at GEO`);
  driver.do(
    "HSET a year 1895 tags novel,Old at 4.36,52.01 title",
    "The Time Machine",
    "body",
    "A man travels through time, far ahead.",
  );
  driver.do(
    "HSET b year 1962 tags essay at 4.48,51.92 title",
    "a machine for thinking",
    "body",
    "Über well-being; 分布式数据库，复制",
  );
  driver.do("HSET c year 2001 tags novel title", "Zero");
  return driver;
}

it("in import mode, an index keeps overdue keys and fields, and has no work for them until the mode ends", () => {
  const driver = new SearchDriver({ config: FEW_STEPS });
  const writes = ["HSET good n 1", "HSET bad n text", "HSET field n 2 other 1", "HPEXPIRE field 10 FIELDS 1 n"];
  for (const line of ["SETTING.SET import-mode yes", ...writes, "PEXPIRE good 10", "PEXPIRE bad 10"]) driver.do(line);
  driver.passDeadlines(100);
  driver.do("FT.CREATE i SCHEMA n NUMERIC");
  driver.passDeadlines(100);
  expect([driver.find("i", "@n:[1 2]", "SORTBY n"), driver.nextDeadline]).toEqual([["good", "field"], undefined]);
  driver.do("SETTING.SET import-mode no");
  expect(driver.find("i", "@n:[1 2]")).toEqual([]);
});

it("an index loses a field that has expired in the commit that begins import mode", () => {
  const driver = new SearchDriver({ config: FEW_STEPS });
  for (const line of ["FT.CREATE i SCHEMA n NUMERIC", "HSET a n 1 other 1", "HPEXPIRE a 10 FIELDS 1 n"])
    driver.do(line);
  driver.time += 10;
  driver.do("SETTING.SET import-mode yes");
  expect([driver.do("HEXISTS a n"), driver.find("i", "@n:[1 1]")]).toEqual([0, []]);
});

describe("words", () => {
  it("have the stems of Porter2", () => {
    const pairs =
      "caresses:caress ties:tie cries:cri agreed:agre hopping:hop hoping:hope generously:generous relational:relat skies:sky saying:say controlling:control";
    for (const pair of pairs.split(" ")) expect(stemOf(pair.split(":")[0]!)).toBe(pair.split(":")[1]);
  });

  it("are folded as JavaScript folds them, where the table has them", () => {
    for (let point = 0x41; point < 0x2000; point++) {
      const text = String.fromCharCode(point);
      const bytes = Buffer.from(String.fromCharCode(point)).toString("latin1");
      const small = Buffer.from(folded(bytes), "latin1").toString();
      if (small !== text && text !== "ς") expect(small).toBe(text.toLowerCase());
    }
  });
});

describe("FT.SEARCH", () => {
  const driver = library("LANGUAGE chinese");

  it.each([
    ["machines", "", "a b"],
    ["machines", "VERBATIM", ""],
    ['"time machine"', "", "a"],
    ['"machine man"', "", ""],
    ["time man", "SLOP 2", "a"],
    ["time man", "SLOP 1", ""],
    ["(time man)=>{$slop:9; $inorder:true}", "", ""],
    ["üBER well-being", "", "b"],
    ["数据库 复制", "", "b"],
    ["数库", "", ""],
    ["@title|body:w'm?n'", "", "a"],
    ["machine", "INFIELDS 1 body", ""],
    ["machine", "INKEYS 2 b nothing", "b"],
    ["machine (thinking)=>{$weight:0}", "", "b"],
    ["@title:zero | machine -time", "SORTBY year DIALECT 2", "b c"],
    ["@title:'machines time'", "", "a"],
    ["(@title:'mach*') (-@title:'*inking')", "", "a"],
    ["ma* travels through ti*", "SLOP 0 INORDER", "a"],
    ['@tags:{*"ove"*} @tags:{*$end}', "PARAMS 2 end ld", "a"],
    ["w'$pattern'", "PARAMS 2 pattern z?r*", "c"],
    ["@tags:{$tag} @year>=$from", "PARAMS 4 tag NOVEL from 1900", "c"],
    ["@at:[4.36 52 5 km]", "", "a"],
    ["*", "SORTBY title LIMIT 1 2", "a c"],
    ["the", "", ""],
  ])("%s %s finds [%s]", (query, options, keys) => {
    expect((driver.find("i", query, options) as string[]).join(" ")).toBe(keys);
  });

  it.each([
    ["x y | z v", "(x y) | (z v)", "(x y) | (z v)"],
    ['x y | "z" v', '((x y) | "z") v', '(x y) | ("z" v)'],
    ["@title:x y", "@title:(x y)", "(@title:x) y"],
    ["@title:x | y", "@title:(x | y)", "(@title:x) | y"],
    ["@title:(x) y", "(@title:x) y", "(@title:x) y"],
    ["-x y", "-(x y)", "(-x) y"],
    ["-x @tags:{y} -z", "(-(x @tags:{y})) (-z)", "(-x) @tags:{y} (-z)"],
    ["x ~y z ~v", "x (~(y z)) (~v)", "x (~y) z (~v)"],
    ["'xy*' | 'z v'", "xy* | (z v)", "xy* | (z v)"],
  ])("%s means %s by default, and %s in dialect 2", (query, first, second) => {
    const tree = (...words: string[]) => driver.do("FT.EXPLAIN i", ...words);
    expect(tree(query)).toContain("WORD");
    expect(tree(query)).toBe(tree(first, "DIALECT", "2"));
    expect(tree(query, "DIALECT", "2")).toBe(tree(second, "DIALECT", "2"));
  });

  it.each(['"mach"*', '*"chine"', "title:machine", "@at:[WITHIN $shape]", "time=>{$phonetic:true}"])(
    "%s gets an error, and not an empty result",
    (query) => expect(driver.find("i", query)).toMatch(/^ERR Syntax error in the query/),
  );

  describe.each(["DIALECT 1", "DIALECT 2"])("with %s", (dialect) => {
    const people = new SearchDriver({ config: FEW_STEPS });
    people.do("FT.CREATE i SCHEMA t TEXT g TAG hidden TEXT SORTABLE NOINDEX");
    people.do("HSET a hidden word t", "George W. O'Brien, 2 * 3", "g", "science fiction,x  y,(50%),-5,a-b@c.d,w?v");

    it.each([
      "(@t:'george w')",
      "( (@t:'george w') (@t:'w') )",
      "'george w'",
      "w'g*ge'",
      "george?brien^2",
      '"2 * 3"',
      '"2*3"',
      "@g:{w?v}",
      "@g:{ science \t fiction }",
      "@g:{science  fi*}",
      "@g:{x\\ \\ y}",
      '@g:{\\(50\\%\\)} @g:{"(50%)"}',
      "@g:{-5} @g:{a-b@c.d}",
    ])("%s finds its key", (query) => expect(people.find("i", query, dialect)).toEqual(["a"]));

    it.each(["@hidden:word", "o\\'brien", "ge?rge"])("%s finds nothing, as in Redis", (query) =>
      expect(people.find("i", query, dialect)).toEqual([]),
    );

    it.each([
      ["@g:{%novle%}", 4, "\\%"],
      ["@g:{-poem}", 4, "\\-"],
      ["@g:{novel -poem}", 10, "\\-"],
      ["@g:{x | ~poem}", 8, "\\~"],
      ["@g:{(novel|poem)}", 4, "\\("],
      ["@g:{a\\,b,c}", 8, "\\,"],
      ["@g:{x @g:{y}", 9, "\\{"],
      ["x ge*ge", 2, "w'<pattern>'"],
      ['x w"ge?rge"', 2, "w'<pattern>'"],
      ["ismissing(g)", 10, "@"],
    ])("%s gets an error at offset %i that suggests %s", (query, offset, expected) => {
      expect(people.find("i", query, dialect)).toContain(
        `offset ${offset} near '${query.slice(offset)}': expected ${expected}`,
      );
    });
  });

  it.each([
    ["(a b", "ERR Syntax error in the query at offset 4 near '': expected )"],
    ["x @year:[1 x]", "ERR Syntax error in the query at offset 11 near 'x]': expected <number>"],
    ["x @yaer:[1 2]", "ERR Unknown field 'yaer' at offset 3 of the query; FT.INFO returns the fields"],
    ["@year:{1}", "ERR the field 'year' at offset 1 of the query has the type NUMERIC, but the query needs TAG"],
    ["x $y", "ERR No such parameter 'y' at offset 2 of the query; add it to PARAMS"],
    ["(".repeat(40), "ERR the nesting at offset 33 has more than 32 levels"],
  ])("%s gets an error with its offset", (query, error) => {
    expect(driver.find("i", query)).toBe(error);
  });

  it("marks the words of the query, and shortens texts to their passages", () => {
    const content = (query: string, options: string) =>
      (driver.do(`FT.SEARCH i ${query} RETURN 1 body ${options}`) as string[][])[2]![1]!;
    expect(content("travel", "HIGHLIGHT SUMMARIZE LEN 3")).toBe("man <b>travels</b> through... ");
    expect(Buffer.from(content("数据", "HIGHLIGHT TAGS [ ]"), "latin1").toString()).toBe(
      "Über well-being; 分布式[数据]库，复制",
    );
  });

  it("scores by TFIDF on request", () => {
    expect(driver.do("FT.SEARCH i zero NOCONTENT WITHSCORES SCORER TFIDF")).toEqual([
      1,
      "c",
      expect.closeTo(Math.log2(1 + 3)),
    ]);
  });

  it("fails, and returns no part of its result, if it needs too many steps", () => {
    const small = new SearchDriver({ config: { stepsPerQuery: 2000 } });
    small.do("FT.CREATE i SCHEMA t TEXT");
    small.commit(many(500, (at) => `HSET ${at} t word${at}`));
    expect(small.find("i", "word7")).toEqual(["7"]);
    expect(small.find("i", "word*")).toMatch(/2000 steps/);
  });

  it("waits for a commit if a key has expired by the wall clock only", () => {
    const expiring = library();
    expiring.do("PEXPIRE c 100");
    expect(expiring.query(["FT.SEARCH", "i", "*", "NOCONTENT"], expiring.time + 100)).toEqual({
      deadline: expiring.time + 100,
    });
  });
});

describe("FT.AGGREGATE", () => {
  const driver = library();

  it("refuses a name that each row would take long to find", () => {
    const reply = driver.do("FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS", "n".repeat(1025));
    expect(reply).toMatch(/argument 9 .* expected <shorter name>/);
  });

  it.each([
    [
      "APPLY split(@tags) AS tag GROUPBY 1 @tag REDUCE AVG 1 @year AS y SORTBY 2 @y DESC MAX 2",
      [3, ["tag", "essay", "y", "1962"], ["tag", "novel", "y", "1948"]],
    ],
    [
      "GROUPBY 0 REDUCE FIRST_VALUE 4 @title BY @year DESC AS t REDUCE COUNT_DISTINCT 1 @at AS n",
      [1, ["t", "Zero", "n", "2"]],
    ],
    ["LOAD 1 @__key FILTER !exists(@at) APPLY -2^2+@year%100*3 AS x", [1, ["__key", "c", "year", "2001", "x", "-1"]]],
    [
      "APPLY geodistance(@at,4.36,52.01) AS m FILTER @m>0 APPLY floor(@m/1000) AS m",
      [1, ["at", "4.48,51.92", "m", "12"]],
    ],
    [
      "APPLY 1+*2 AS x",
      "ERR Syntax error in the expression at offset 2 near '*2': expected <value> | @<property> | <function>",
    ],
    [
      "GROUPBY 1 @tags SORTBY 1 @year",
      "ERR Property 'year' is not in the schema and not in the rows; add it with LOAD or GROUPBY",
    ],
  ])("%s gives its rows", (steps, expected) => {
    expect(driver.do(`FT.AGGREGATE i * ${steps}`)).toEqual(expected);
  });
});

describe("an index", () => {
  it.each([
    ["FT.CREATE i SCHEMA a TEXT", "Index already exists"],
    ["FT.INFO other", "Unknown index name"],
    ["FT.DROPINDEX other", "Unknown Index name"],
    ["FT.SEARCH other *", "No such index other"],
    ["FT.ALIASADD i i", "Alias already exists"],
    ["FT.ALIASDEL other", "Alias does not exist"],
  ])("answers %s with exactly the error of Redis", (line, error) => {
    expect(library().do(line)).toBe(error);
  });

  it("shows UNF for a sortable number, as Redis does", () => {
    const driver = new SearchDriver();
    driver.do("FT.CREATE i SCHEMA n NUMERIC SORTABLE t TEXT SORTABLE");
    expect((driver.info("i", "attributes") as string[][]).map((field) => field.at(-1))).toEqual(["UNF", "SORTABLE"]);
  });

  it("has the fields of FT.INFO at the positions of Redis 7.4", () => {
    const fields = library("STOPWORDS 0").do("FT.INFO i") as string[];
    const names = [
      "num_docs",
      "num_records",
      "hash_indexing_failures",
      "percent_indexed",
      "gc_stats",
      "stopwords_list",
    ];
    expect(names.map((name) => fields.indexOf(name))).toEqual([8, 14, 46, 52, 58, 62]);
  });

  it("is refused with the position of a malformed argument", () => {
    const driver = new SearchDriver();
    expect(driver.do("FT.CREATE i SCHEMA a TEXT b TXT")).toBe(
      "ERR Syntax error at argument 6 near 'TXT': expected TEXT | TAG | NUMERIC | GEO | VECTOR",
    );
    expect(driver.do("FT.CREATE i SCHEMA a TEXT a TAG")).toBe("ERR Duplicate field in schema at argument 5: 'a'");
    expect(driver.do("FT.CREATE i SCHEMA a TEXT weight NUMERIC SORTABLE text TEXT")).toBe("OK");
  });

  it("covers existing keys over many commits, reports its progress, and goes on after a restart", () => {
    const store = new MemoryStore();
    let driver = new SearchDriver({ store });
    driver.commit(many(3000, (at) => `HSET k${at} t word n ${at}`));
    driver.do("FT.CREATE i SCHEMA t TEXT");
    const before = driver.info("i", "percent_indexed") as number;
    driver.commit([
      ["HSET", "new", "t", "fresh"],
      ["DEL", "k7"],
    ]);
    expect(driver.find("i", "fresh")).toEqual(["new"]);
    expect(driver.info("i", "percent_indexed")).toSatisfy((share: number) => share > before && share < 1);
    expect(JSON.stringify(driver.query(["FT.SEARCH", "i", "word"]))).toContain("does not cover all keys yet");
    driver.machine.flush();
    driver = new SearchDriver({ store });
    expect(driver.build("i")).toBeGreaterThan(0);
    driver.do("FT.ALTER i SCHEMA ADD n NUMERIC");
    driver.build("i");
    expect(driver.do("FT.SEARCH i", "word @n:[0 inf]", "LIMIT", "0", "0")).toEqual([2999]);
  });

  it("is in a backup, and a new cluster continues its scan", () => {
    const driver = new SearchDriver({ config: { stepsPerCommit: 10_000 } });
    const store = new MemoryStore();
    driver.commit(many(200, (at) => `JSON.SET k${at} $ ${at}`));
    driver.do("FT.CREATE i ON JSON SCHEMA $ AS n NUMERIC");
    restoreAsNew(store, fastDigester, driver.snapshot().pieces);
    const restored = new SearchDriver({ store });
    expect([restored.build("i"), restored.do("FT.SEARCH i @n>=50 LIMIT 0 0")]).toEqual([1, [150]]);
  });

  it("pauses its scan at maxmemory", () => {
    const driver = new SearchDriver({ config: { stepsPerCommit: 10_000 } });
    for (const key of "abc") driver.do(`HSET ${key} t`, "word ".repeat(2000));
    driver.commit([
      ["FT.CREATE", "i", "SCHEMA", "t", "TEXT"],
      ["SETTING.SET", "memory-limit", "1000", "noeviction"],
    ]);
    driver.commit([]);
    driver.do("SETTING.SET memory-limit 0 noeviction");
    expect([driver.info("i", "indexing"), driver.nextDeadline]).toEqual([1, driver.time + 1000]);
    driver.time += 1000;
    driver.build("i");
    expect(driver.find("i", "word")).toHaveLength(3);
  });

  it("counts and shows the keys that do not fit, until they are repaired", () => {
    const driver = new SearchDriver({ config: { stepsPerCommand: 20_000 } });
    driver.do("HSET large t", "word ".repeat(20_000));
    driver.do("FT.CREATE i FILTER", "@__key != 'other'", "SCHEMA", "t", "TEXT", "n", "NUMERIC");
    driver.build("i");
    driver.commit(many(1, () => "HSET bad t word n many").concat(many(1, () => "HSET other t word n many")));
    expect(driver.info("i", "failures")).toEqual([
      ["key", "large", "error", expect.stringContaining("more steps")],
      ["key", "bad", "error", "the field 'n' is not a number"],
    ]);
    driver.do("HSET bad n 1");
    expect([driver.info("i", "hash_indexing_failures"), driver.find("i", "word")]).toEqual([1, ["bad"]]);
    driver.do("FT.DROPINDEX i DD");
    expect(driver.do("KEYS *")).toEqual(["other"]);
  });

  it("moves with SWAPDB, ends with FLUSHDB, and returns if either is undone", () => {
    const driver = library();
    expect(
      driver.do(
        "EVAL",
        "redis.call('FLUSHDB') redis.call('FT.CREATE', 'j', 'SCHEMA', 'a', 'TAG') while true do end",
        "0",
      ),
    ).toMatch(/steps/);
    expect(driver.do("FT._LIST")).toEqual(["i"]);
    driver.do("SWAPDB 0 1");
    expect(driver.do("FT._LIST")).toEqual([]);
    expect(driver.read(["\0\x01", "FT.SEARCH", "i", "zero", "NOCONTENT"])).toEqual([1, "c"]);
    driver.do("FLUSHALL");
    while (driver.nextDeadline !== undefined) driver.commit([]);
    expect([driver.entries().filter(([key]) => key[0] === "d"), driver.machine.stats.derivedIndexes.count]).toEqual([
      [],
      0,
    ]);
  });

  it("spreads the expiry of large documents over several commits, and hides them meanwhile", () => {
    const driver = new SearchDriver();
    driver.do("FT.CREATE i SCHEMA t TAG");
    // The removal of one document takes all steps that a commit has for background work.
    const tags = Array.from({ length: 4200 }, (_, at) => at).join();
    for (const key of "abc")
      driver.commit([
        ["HSET", key, "t", tags],
        ["PEXPIRE", key, "1000"],
      ]);
    driver.time += 1000;
    driver.commit([]);
    expect([driver.do("FT.TAGVALS i t"), driver.do("DBSIZE")]).toEqual([[], 0]);
    expect(driver.read(["CHANGES.READ", "7"])).toSatisfy(
      ([, changes]: number[][][]) => new Set(changes!.map((change) => change[3])).size === 3,
    );
  });
});

describe("permissions", () => {
  function users(rules: string): SearchDriver {
    const driver = new SearchDriver();
    driver.do("FT.CREATE i SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2");
    for (const line of ["HSET my:1 t word g mine v z", "HSET secret:1 t word g hidden v a", "HSET secret:2 n bad"])
      driver.do(line);
    driver.do(`USER.SET root TOKENHASH ${"a".repeat(64)} +@all`);
    expect(driver.run("USER.RULES", "ada", "on", ...rules.split(","))).toEqual({
      kind: "simple",
      text: "OK",
    });
    driver.user = "ada";
    return driver;
  }

  it.each(["resetkeys,~my:*,+@all", "resetkeys,~my:*,%W~secret:*,+@all", "resetkeys,~my:*,+@all,(+get ~*)"])(
    "with the rules %s, no result shows another key",
    (rules) => {
      const driver = users(rules);
      expect(driver.do("FT.SEARCH i word NOCONTENT")).toEqual([1, "my:1"]);
      expect(driver.find("i", "*=>[KNN 1 @v $v]", "PARAMS 2 v a")).toEqual(["my:1"]);
      expect(driver.find("i", "-nothing", "INKEYS 1 secret:1")).toEqual([]);
      expect(driver.do("FT.AGGREGATE i * GROUPBY 0 REDUCE TOLIST 1 @g AS all")).toEqual([1, ["all", ["mine"]]]);
      expect(driver.do("EVAL", "return redis.call('FT.TAGVALS', 'i', 'g')", "0")).toEqual(["mine"]);
      expect(JSON.stringify(driver.do("FT.INFO i"))).not.toContain("secret");
      for (const line of [
        "FT.DROPINDEX i",
        "FT.ALTER i SCHEMA ADD x TAG",
        "FT.ALIASADD x i",
        "FT.CREATE j PREFIX 1 m SCHEMA t TEXT",
      ])
        expect(driver.do(line)).toMatch(/^NOPERM/);
      expect(driver.do("FT.CREATE j PREFIX 1 my: SCHEMA t TEXT")).toBe("OK");
    },
  );

  it("the score of a key does not tell whether hidden keys contain its words", () => {
    const driver = users("resetkeys,~my:*,+@all");
    const before = driver.do("FT.SEARCH i word WITHSCORES NOCONTENT");
    driver.user = "";
    driver.do("HSET secret:1 t other");
    driver.user = "ada";
    expect(driver.do("FT.SEARCH i word WITHSCORES NOCONTENT")).toEqual(before);
  });

  it.each(["~[^s]*", "~,~[^s]*", "~*[^12]", "~?,~??"])(
    "a user with the keys %s creates no index of all keys",
    (keys) => {
      const driver = users(`resetkeys,${keys},+@all`);
      expect(driver.do("FT.CREATE j FILTER startswith(@g,'h') SCHEMA t TEXT")).toMatch(/^NOPERM/);
    },
  );

  it("a pattern that ends with a star allows an index of the prefixes that it matches", () => {
    expect(users("resetkeys,~[^s]*,+@all").do("FT.CREATE j PREFIX 2 m x SCHEMA t TEXT")).toBe("OK");
  });

  it("DD needs the permission to delete each key", () => {
    expect(users("resetkeys,~*,+@all,-del").do("FT.DROPINDEX i DD")).toMatch(/^NOPERM/);
  });

  it.each([
    "USER.SET ada +@search",
    "USER.RULES ada resetkeys %R~* +@all -@admin",
    "USER.RULES ada resetkeys %R~* ~other:* +@all -@admin",
  ])("a user that may not write the keys cannot make their writes expensive, after %s", (line) => {
    const driver = users("resetkeys,~*");
    driver.user = "root";
    expect(driver.do(line)).toBe("OK");
    driver.user = "ada";
    expect(driver.do("FT.SEARCH i word LIMIT 0 0")).toEqual([2]);
    expect(driver.do("FT.CREATE j SCHEMA t TEXT")).toMatch(/^NOPERM .* HSET$/);
    expect(driver.do("FT.CREATE j ON JSON SCHEMA $.t TEXT")).toMatch(/^NOPERM .* JSON.SET$/);
    expect(driver.do("FT.ALTER i SCHEMA ADD t AS again TEXT")).toMatch(/^NOPERM/);
  });

  it("a writer of documents creates no index of hashes", () => {
    const driver = users("resetkeys,~*,+@all,-hset");
    expect(driver.do("FT.CREATE j SCHEMA t TEXT")).toMatch(/^NOPERM/);
    expect(driver.do("FT.CREATE j ON JSON SCHEMA $.t TEXT")).toBe("OK");
  });

  it("a tenant has its own indexes, which count for its quota and end with it", () => {
    const driver = library();
    for (const line of [
      `USER.SET root TOKENHASH ${"a".repeat(64)} +@all`,
      "TENANT.SET shop BYTES 3000",
      "USER.SET web +@all TENANT shop",
    ])
      driver.do(line);
    driver.user = "web";
    driver.do("HSET own title machine");
    expect([driver.do("FT._LIST"), driver.do("FT.CREATE i SCHEMA title TEXT"), driver.find("i", "machine")]).toEqual([
      [],
      "OK",
      ["own"],
    ]);
    expect(driver.do("HSET more title", Array.from({ length: 100 }, (_, at) => `w${at}`).join(" "))).toMatch(/^OOM/);
    driver.user = "";
    for (const line of ["USER.DROP web", "TENANT.DROP shop"]) driver.do(line);
    expect([driver.machine.stats.derivedIndexes.count, driver.find("i", "machine")]).toEqual([1, ["b", "a"]]);
  });
});
