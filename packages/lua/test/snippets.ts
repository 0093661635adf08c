// Programs with the results that Lua 5.1.5 gives. Each result is printed by `SHOW`.

/** Lua source code that prints values with their types, so that "1" and 1 differ. */
export const SHOW = `
local function show(v)
  local t = type(v)
  if t == 'number' then return string.format('%.14g', v) end
  if t == 'table' or t == 'function' or t == 'userdata' then return t end
  return t:sub(1, 1) .. ':' .. tostring(v)
end
local function all(...)
  local r = {}
  for i = 1, select('#', ...) do r[i] = show((select(i, ...))) end
  return table.concat(r, ' ')
end `;

export const SNIPPETS: readonly (readonly [source: string, result: string])[] = [
  ["return 1+2*3^2/4%5, 2^10, -2^2, 7%-3, -7%3, 5.5%2, 1/0, -1/0", "5.5 1024 -4 -2 2 1.5 inf -inf"],
  ['local t={} for i=1,10 do t[i]=i*i end return #t, table.concat(t,",")', "10 s:1,4,9,16,25,36,49,64,81,100"],
  ["local a,b,c=(function() return 1,2,3 end)() return c,b,a", "3 2 1"],
  ["local a,b=((function() return 1,2 end)()) return a,b", "1 n:nil"],
  ["local s=0 for i=10,1,-3 do s=s+i end return s", "22"],
  [
    'local r={} for k,v in pairs({10,20,30,x=1}) do r[#r+1]=tostring(k).."="..tostring(v) end return table.concat(r,";")',
    "s:1=10;2=20;3=30;x=1",
  ],
  ["local i=0 repeat local j=i i=i+1 until j>=4 return i", "5"],
  ["local function f(n) if n==0 then return 0 end return 1+f(n-1) end return f(100)", "100"],
  ["return select('#',nil,nil), select(2,'a','b','c'), select(-1,'a','b','c')", "2 s:b s:c"],
  ["return pcall(error,{code=1})", "b:false table"],
  ['return pcall(error,"x",0)', "b:false s:x"],
  ['return pcall(function() error("boom") end)', "b:false s:lua:12: boom"],
  [
    "return pcall(function() local x = nil; return x.y end)",
    "b:false s:lua:12: attempt to index local 'x' (a nil value)",
  ],
  [
    "return pcall(function() local x = {} ; return x.y.z end)",
    "b:false s:lua:12: attempt to index field 'y' (a nil value)",
  ],
  ["return pcall(function() return 1+{} end)", "b:false s:lua:12: attempt to perform arithmetic on a table value"],
  [
    'return pcall(function() local q="a"; return q+1 end)',
    "b:false s:lua:12: attempt to perform arithmetic on local 'q' (a string value)",
  ],
  ["return pcall(function() return {}..'x' end)", "b:false s:lua:12: attempt to concatenate a table value"],
  ["return pcall(function() return 1<'2' end)", "b:false s:lua:12: attempt to compare number with string"],
  ["return pcall(function() return {}<{} end)", "b:false s:lua:12: attempt to compare two table values"],
  ["return pcall(function() local t={} t.foo() end)", "b:false s:lua:12: attempt to call field 'foo' (a nil value)"],
  ["return pcall(function() local t={} t:bar() end)", "b:false s:lua:12: attempt to call method 'bar' (a nil value)"],
  ["return pcall(function() return #5 end)", "b:false s:lua:12: attempt to get length of a number value"],
  ["return pcall(function() local t={} t[nil]=1 end)", "b:false s:lua:12: table index is nil"],
  [
    "return tostring(0.1), tostring(1e15), tostring(1e14), tostring(123456789012345678), tostring(-0.0), 1e100, 2^53, 3.14159265358979",
    "s:0.1 s:1e+15 s:1e+14 s:1.2345678901235e+17 s:-0 1e+100 9.007199254741e+15 3.1415926535898",
  ],
  [
    'return tonumber("0x10"), tonumber(" 12 "), tonumber("1e2"), tonumber("abc"), tonumber("10",2), tonumber("ff",16), tonumber("zz",36), tonumber("8",8), tonumber("")',
    "16 12 100 n:nil 2 255 1295 n:nil n:nil",
  ],
  [
    'return string.format("%5d|%-5d|%05d|%+d|%x|%X|%o|%c|%s|%q|%%|%5.2f|%e|%g|%g", 42,42,42,42,255,255,8,65,"hi",\'a"b\\n\',3.14159,12345.678,0.0001,1e20)',
    's:   42|42   |00042|+42|ff|FF|10|A|hi|"a\\"b\\\n"|%| 3.14|1.234568e+04|0.0001|1e+20',
  ],
  [
    'return string.format("%10.3s|%-10s|%.0f|%.3f|%g|%g|%5s", "abcdef","ab",0.5,2.0005,100000,1000000,"x")',
    "s:       abc|ab        |0|2.001|100000|1e+06|    x",
  ],
  [
    'return string.format("%.14g %.17g %.1f %.2f %.0f %.0f", 0.1,0.1,0.25,1.005,1.5,2.5)',
    "s:0.1 0.10000000000000001 0.2 1.00 2 2",
  ],
  [
    'return ("hello world"):find("o w"), ("hello"):find("l+"), ("hello"):find("xyz"), ("hello"):find("",10), ("a.b"):find(".",1,true), ("hello"):find("(h)(e)")',
    "5 3 n:nil 6 2 1 2 s:h s:e",
  ],
  [
    'return ("key = value"):match("^(%w+)%s*=%s*(%w+)$"), ("2024-01-02"):match("(%d+)-(%d+)-(%d+)"), ("abc"):match("()b()")',
    "s:key s:2024 2 3",
  ],
  [
    'return ("hello world"):gsub("o","0"), ("hello"):gsub("","-"), ("abc"):gsub("%w","%0%0"), ("abc"):gsub("b",{b="X"}), ("abc"):gsub(".",function(c) if c=="b" then return false end return c:upper() end)',
    "s:hell0 w0rld s:-h-e-l-l-o- s:aabbcc s:aXc s:AbC 3",
  ],
  [
    'local r={} for w in ("one two  three"):gmatch("%a+") do r[#r+1]=w end return table.concat(r,"|")',
    "s:one|two|three",
  ],
  [
    'return ("THE (quick) fox"):find("%((%a+)%)"), ("f(a(b)c)d"):match("%b()"), ("THE (quick) fox"):gsub("%f[%a]%a+",string.lower)',
    "5 s:(a(b)c) s:the (quick) fox 3",
  ],
  [
    'return ("abc"):byte(1,-1), ("abc"):byte(10), string.char(72,105), ("abc"):rep(3), ("abc"):reverse(), ("abc"):sub(2), ("abc"):sub(-2,-1), ("abc"):sub(0), ("abc"):sub(3,2), ("aBc"):upper(), #"\\0\\1"',
    "97 n:nil s:Hi s:abcabcabc s:cba s:bc s:bc s:abc s: s:ABC 2",
  ],
  [
    "return math.floor(-3.5), math.ceil(-3.5), math.max(1,5,3), math.min(4,2,8), math.abs(-3), math.fmod(-7,3), math.modf(-3.7), math.sqrt(16), math.huge, -math.huge, math.pi",
    "-4 -3 5 2 3 -1 -3 4 inf -inf 3.1415926535898",
  ],
  [
    'return string.format("%.10f %.10f %.10f %.10f %.10f %.10f", math.exp(1), math.log(10), math.sin(1), math.cos(1), math.tan(1), math.atan(2)), string.format("%.10f %.10f %.10f %.10f",math.log10(1000), math.pow(2,0.5), math.asin(0.5), math.atan2(-1,-1))',
    "s:2.7182818285 2.3025850930 0.8414709848 0.5403023059 1.5574077247 1.1071487178 s:3.0000000000 1.4142135624 0.5235987756 -2.3561944902",
  ],
  [
    "return math.frexp(10), math.ldexp(0.5,4), math.exp(-3), math.sinh(1), math.cosh(1), math.tanh(0.5)",
    "0.625 8 0.049787068367864 1.1752011936438 1.5430806348152 0.46211715726001",
  ],
  [
    'local t={5,2,8,1} table.sort(t) local a=table.concat(t,",") table.sort(t,function(x,y) return x>y end) return a, table.concat(t,",")',
    "s:1,2,5,8 s:8,5,2,1",
  ],
  [
    'local t={1,2,3} table.insert(t,4) table.insert(t,1,0) local r=table.remove(t) local s=table.remove(t,1) return r,s,table.concat(t,","),#t, table.remove({}), table.maxn({1,2,[10]=1})',
    "4 0 s:1,2,3 3 n:nil 10",
  ],
  [
    'local mt={__index=function(t,k) return k.."!" end,__call=function(self,a) return a*2 end,__add=function(a,b) return 42 end,__tostring=function() return "T" end,__eq=function() return true end,__lt=function() return true end,__le=function() return false end,__concat=function(a,b) return "cat" end,__unm=function() return "neg" end} local a,b=setmetatable({},mt),setmetatable({},mt) return a.foo,a(21),a+1,1+a,tostring(a),a==b,a<b,a<=b,a.."x","x"..a,-a',
    "s:foo! 42 42 42 s:T b:true b:true b:false s:cat s:cat s:neg",
  ],
  [
    'local t=setmetatable({},{__newindex=function(t,k,v) rawset(t,k,v*2) end}) t.x=5 return t.x, rawget(t,"x"), rawequal(t,t), getmetatable("x").__index==string',
    "10 10 b:true b:true",
  ],
  ["local function v(...) local a,b=... return select('#',...),a,b,... end return v(1,nil,3)", "3 1 n:nil 1 n:nil 3"],
  ["local t={(function() return 1,2,3 end)(),(function() return 1,2,3 end)()} return #t", "4"],
  ['return #{string.find("abc","b"), tag="x"}, #{tag="x", string.find("abc","b")}', "1 2"],
  [
    "local n=0 local function f() n=n+1 return n,0 end local t={f(), x=f(), f(), [f()]=f(), f()} return t.x,t[2],t[3],t[4],t[1]",
    "2 3 6 0 1",
  ],
  ["local t={1,2,nil,4} return #t, unpack({1,2,3}), unpack({1,2,3},2), unpack({1,2,3},2,3)", "4 1 2 2 3"],
  ["local a={} a.x,a.y=1,2 local i=1 i,a[i]=i+1,20 return a.x,a.y,i,a[1],a[2]", "1 2 2 20 n:nil"],
  ["local x=1 do local x=2 end local x=x+1 return x", "2"],
  ["local fs={} for i=1,3 do fs[i]=function() return i end end return fs[1](),fs[2](),fs[3]()", "1 2 3"],
  [
    'return 1 and 2, nil and 1, false or nil, 1 or 2, nil or false, not nil, not 0, 1==1.0, "1"==1, "a"<"b", "a"<"B", 1~=2',
    "2 n:nil n:nil 1 b:false b:true b:false b:true b:false b:true b:false b:true",
  ],
  ['return "10"+5, "3"*"4", 10 ..20, "0x10"+0, -"2"', "15 12 s:1020 16 -2"],
  [
    'return [[\nline1\nline2]], [==[a]]b]==], \'\\65\\066\\n\\\\\', "tab\\tq\\"", #[[\n\nx]]',
    's:line1\nline2 s:a]]b s:AB\n\\ s:tab\tq" 2',
  ],
  [
    'local t={} t[1.5]="a" t[2]="b" t["2"]="c" t[true]="d" return t[1.5],t[2],t["2"],t[true],t[3]',
    "s:a s:b s:c s:d n:nil",
  ],
  [
    "local n=0 for k in pairs({a=1,b=2,c=3}) do n=n+1 end local t={a=1,b=2,c=3,d=4} for k in pairs(t) do t[k]=nil end return n,next(t)",
    "3 n:nil",
  ],
  ['return xpcall(function() error("e",0) end, function(m) return "H:"..m end)', "b:false s:H:e"],
  ["local ok,e=pcall(function() local function f() return f()+1 end return f() end) return ok", "b:false"],
  ["local a <const> = 1", "ERR lua:12: unexpected symbol near '<'"],
  ["return )", "ERR lua:12: unexpected symbol near ')'"],
  ["x = = 1", "ERR lua:12: unexpected symbol near '='"],
  ["for i=1 do end", "ERR lua:12: ',' expected near 'do'"],
  ['local t = {a=1,["b c"]=2,3;4} return t.a,t["b c"],t[1],t[2]', "1 2 3 4"],
  [
    'return ("x"):rep(0), ("x"):rep(-1), ("%d"):format(3.7), tostring(2^63), tostring(1e300*1e10), tostring(0/0)~=nil',
    "s: s: s:3 s:9.2233720368548e+18 s:inf b:true",
  ],
  [
    'return ("a,b,,c"):gsub(",",";",2), ("abc abc"):gsub("(a)(b)","%2%1"), ("hello"):gsub("l","%%")',
    "s:a;b;,c s:bac bac s:he%%o 2",
  ],
  ['return math.floor("3.7"), ("5"+0)%3, 2^-1, 8%3.5, -5%0.3 < 0.3', "3 2 0.5 1 b:true"],
  ['return table.concat({1,2,3},", ",2,3), table.concat({}), table.concat({"a"},"x")', "s:2, 3 s: s:a"],
];
