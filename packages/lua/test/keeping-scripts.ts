// Scripts that try to keep memory that a library function has refunded.

const SETUP = `local kept, n = {}, 0
  local function keep(...) for at = 1, select('#', ...) do n = n + 1 kept[n] = select(at, ...) or false end end
  local word, line = 'a-word-of-twenty-two-b', ('some Words, "quoted"\\n'):rep(4)
  local function failing(...) keep(...) error() end
  local function fresh() keep({}, {}, word .. n) return 'x' end`;

/** The body of each script's endless loop, which counts its passes in `i`. The second element is code that runs before the loop. */
const LOOPS: Readonly<Record<string, readonly [body: string, setup?: string]>> = {
  // A result that is a substring or a concatenation of temporary strings.
  "string.sub": ["keep(string.sub(i + 2^40 .. word, 2))"],
  "string.sub of a number": ["keep(string.sub(1e15 / 7 + i, 2))"],
  "string.rep": ["kept[i] = string.rep('a', 31)"],
  "string.rep of a long text": ["kept[i] = string.rep(word, 15)"],
  "string.reverse": ["keep(line:reverse())"],
  "string.upper and string.lower": ["keep(line:upper(), line:lower())"],
  "string.char": ["keep(string.char(word:byte(1, -1)))"],
  "string.format": ["keep(string.format('%20d', i), string.format('%s%s%5s', word, word, i))"],
  "string.format with a precision": ["keep(string.format('%.14s', line:upper()))"],
  "string.format of a quoted text": ["keep(string.format('%q', line))"],
  "string.format of a fraction": ["keep(string.format('%.20f', i / 7))"],
  "string.find and string.match": ["keep(line:find('(.-),(.*)')) keep(line:match('(.*)Words'))"],
  "string.gsub with a text": ["keep(line:gsub('%s', '%0%0'))"],
  "string.gsub with many batches": ["keep(long:gsub('.', '%0'))", "local long = word:rep(60)"],
  "string.gsub with a table": ["keep(line:gsub('%a+', { some = 0.5 }))"],
  "table.concat": ["keep(table.concat({ i, 0.5, word }, ', '))"],
  "tostring of a fraction": ["keep(tostring(i / 7))"],
  "bit.tohex": ["keep(bit.tohex(i))"],
  "cjson.encode": ["keep(cjson.encode(t))", "local t = { a = { 1, 2, line }, b = 0.5 }"],
  "cmsgpack.pack": ["keep(cmsgpack.pack(t))", "local t = { a = { 1000, 2, word }, b = 0.1 }"],
  "struct.pack": ["keep(struct.pack('bbbbbbbbbbbbbbbbs', 1, 2, 3, 4, 5, 6, 7, 8, 1, 2, 3, 4, 5, 6, 7, 8, word))"],
  "struct.unpack": ["keep(struct.unpack('c20c20', line))"],
  "the message of loadstring": ["keep(loadstring(word .. ' ' .. line))"],

  // A result that is an object.
  "a table of cjson.decode": ["keep(cjson.decode(text))", `local text = cjson.encode({ { [word] = line }, {}, 0.5 })`],
  "an empty table of cjson.decode": ["kept[i] = cjson.decode('{}')"],
  "fractions of cjson.decode": ["keep(cjson.decode(text))", "local text = '[true' .. (',0.5'):rep(99) .. ']'"],
  "a string of cjson.decode": ["keep(cjson.decode(text))", "local text = cjson.encode(line)"],
  "a table of cmsgpack.unpack": [
    "keep(cmsgpack.unpack(text))",
    "local text = cmsgpack.pack({ { word }, 999 }, {}, 999)",
  ],
  "integers of cmsgpack.unpack": [
    "keep(cmsgpack.unpack(text))",
    "local text = '\\220\\0\\100\\195' .. ('\\206\\255\\255\\255\\255'):rep(99)",
  ],
  "a function of loadstring": ["keep(loadstring('return ' .. i))"],
  "an iterator of string.gmatch": ["local f = word:gmatch(pattern) f() keep(f)", "local pattern = ('()'):rep(32)"],

  // Memory that the function leaves in its arguments or in the engine.
  "table.insert": ["table.insert(kept, i)"],
  "table.insert in the middle": ["table.insert(kept, i, word)"],
  "table.insert far from the end": ["table.insert(kept, 2 * i + 1, i)"],
  rawset: ["rawset(kept, i + 0.5, i)"],
  "table.sort of a list with gaps": ["local t = { 1, nil, 3 } table.sort(t, rawequal) keep(t)"],
  "the iterator of next": ["local t = { 1, ['1234567890123456'] = 1, a = 2 } next(t, 1) kept[i] = t"],
  "the numbers of tostring": ["local f = function() end tostring(f) kept[i] = f"],
  "the numbers of string.format": ["local f = function() end string.format('%.1s', f) kept[i] = f"],

  // Memory that a callback keeps.
  "the captures of string.gsub": ["line:gsub('(.-,)(.-\\n)', keep)"],
  "a function of string.gsub": ["word:gsub('w', fresh)"],
  "a function of string.gsub with many batches": ["long:gsub('.', fresh)", "local long = word:rep(30)"],
  "__index in string.gsub": ["word:gsub('w', t)", "local t = setmetatable({}, { __index = fresh })"],
  "__index in ipairs": ["step(t, 0)", "local t = setmetatable({}, { __index = fresh }) local step = ipairs(t)"],
  "__tostring in string.format": ["string.format('%s%d', t, i)", "local t = setmetatable({}, { __tostring = fresh })"],
  "__tostring in tostring": ["tostring(t)", "local t = setmetatable({}, { __tostring = fresh })"],
  "__lt in table.sort": [
    "table.sort(t)",
    "local m = { __lt = fresh } local t = { setmetatable({}, m), setmetatable({}, m) }",
  ],
  "a function of table.sort": ["table.sort(t, fresh)", "local t = { 1, 2 }"],
  "a function of table.foreach and table.foreachi": [
    "table.foreach(t, fresh) table.foreachi(t, fresh)",
    "local t = { 1 }",
  ],
  "a reader of load": ["load(function() fresh() end, word)"],
  "a function of pcall": ["pcall(fresh)"],
  "a library function in pcall": ["pcall(table.insert, kept, i)"],
  "a handler of xpcall": ["xpcall(error, fresh)"],

  // Errors.
  "a function that fails in pcall": ["pcall(function() failing({}, {}, {}, {}) end)"],
  "a function that fails in string.gsub": [
    "pcall(string.gsub, line, '.+', function(text) failing(text, {}, {}, {}) end)",
  ],
  "the message of an error": ["keep(select(2, pcall(string.rep)))"],
  "a table as an error": ["keep(select(2, pcall(function() error({ {}, {} }) end)))"],
};

/** A recursion whose frames each keep many lists of results. */
const inFrames = (call: string): string =>
  `${SETUP} local long = word:rep(100) local function same(...) return ... end
   local function f() ${`local a, b = ${call} `.repeat(40)} f() end f()`;

export const KEEPING_SCRIPTS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    Object.entries(LOOPS).map(([name, [body, setup = ""]]) => [
      name,
      `${SETUP} ${setup} for i = 1, math.huge do ${body} end`,
    ]),
  ),
  "the results of string.byte in frames": inFrames("long:byte(1, -1)"),
  "the results of struct.unpack in frames": inFrames("struct.unpack(('d'):rep(100), long)"),
  "the arguments of a function in frames": inFrames("same(long:byte(1, -1))"),
};
