-- Finds the paths that could reach two routes, because programs read paths in different ways. A task may decode a path
-- once or twice, ignore case, take `\` for `/`, merge slashes, drop `;parameters`, trim blanks, stop at NUL, and resolve
-- dot segments, in any combination and order.
--
-- The script does not try each combination. It marks the segments that some reading drops, and then asks whether any
-- choice of those reaches another route. Its time is linear in the path's length.
-- ../path-readings.ts sets the constants.
-- luacheck: read globals ROUTES_MAP NESTED_MAP NESTED ASCII_OF PATH_LENGTH_MAX ROUTED_LENGTH_MAX SEGMENTS_MAX

local routes = Map.new(ROUTES_MAP, Map._beg)
local nested = Map.new(NESTED_MAP, Map._beg)

local function byte_of(hex) return string.char(tonumber(hex, 16)) end
local function escape_of(byte) return ("%%%02X"):format(byte:byte()) end
local function decoded(text) return (text:gsub("%%(%x%x)", byte_of)) end

local ascii_of = {}
for escaped, letter in pairs(ASCII_OF) do ascii_of[decoded(escaped)] = letter end

-- The path in the spelling of labels (RFC 3986, 6.2.2). Bytes that some programs take for a separator stay as they are.
local function canonical(path)
  local escaped = path:sub(1, ROUTED_LENGTH_MAX):gsub("[^%w_.~!&+=:@/\\;%%-]", escape_of)
  return (escaped:gsub("%%(%x%x)", function(hex)
    return byte_of(hex):match("[%w_.~!&+=:@-]") or "%" .. hex:upper()
  end))
end

-- The text as the most lenient program reads it.
local function folded(text)
  return (decoded(decoded(text)):lower():gsub("[\xC2-\xF4][\x80-\xBF]*", ascii_of))
end

local function trimmed(text)
  return (text:match("[^%c ].*") or ""):match(".*[^%c ]") or ""
end

-- A segment as the keys of the map "nested" have it.
local function key_of(name)
  return name:sub(1, PATH_LENGTH_MAX):gsub("[^%w_.~-]", escape_of):lower() .. "/"
end

-- A part is the text between two plain slashes. Some readings split it into several segments.
local function part_of(text, offset)
  local part = { offset = offset, climbs = 0, depth = 0 }
  local is_parameter = false
  for whole in folded(text):gmatch("[^/\\]+") do
    local name = trimmed(whole:match("^[^;?#\0]*"))
    local is_optional = is_parameter or name == "" or name == "."
    if name == ".." then part.climbs = part.climbs + 1 end
    if part.climbs == 0 and not is_optional then part.depth = 1 end
    part[#part + 1] = { key_of(whole), name ~= whole and key_of(name) or nil, is_optional = is_optional }
    is_parameter = is_parameter or whole:find(";", 1, true) ~= nil
  end
  return part
end

-- The path's parts, and the beginning of the path that no ".." removes.
local function parts_of(path)
  local parts = {}
  for offset, text in path:gmatch("()/([^/]+)") do parts[#parts + 1] = part_of(text, offset) end
  local kept, climbs = #path, 0
  for at = #parts, 1, -1 do
    local part = parts[at]
    climbs = climbs + part.climbs
    if climbs > 0 then
      part.is_optional, kept, climbs = true, part.offset - 1, climbs - part.depth
    end
  end
  -- A parser of URLs takes the first part of //a/b for a host.
  if folded(path):find("^/[/\\]") then
    for _, part in ipairs(parts) do
      part.is_optional = true
      if #part > 0 then break end
    end
  end
  return parts, path:sub(1, kept)
end

local function reaches_nested(root, parts)
  local reached = { [root] = true }
  for _, part in ipairs(parts) do
    for _, segment in ipairs(part) do
      local following = {}
      for prefix in pairs(reached) do
        following[prefix] = following[prefix] or part.is_optional or segment.is_optional or nil
        for _, key in ipairs(segment) do
          local longer = prefix .. key
          local found = nested:lookup(longer .. "?")
          if found == NESTED.route then return true end
          if found == NESTED.above then following[longer] = true end
        end
      end
      if next(following) == nil then return false end
      reached = following
    end
  end
  return false
end

core.register_converters("canonical-path", canonical)

core.register_fetches("has-one-route", function(txn)
  local path, index, parent = txn.sf:path(), txn:get_var("txn.index"), txn:get_var("txn.parent")
  -- Some programs trim such bytes as blanks. Clients have to escape them anyway.
  if path:find("[\x80-\xFF]") then return false end
  if select(2, folded(path):gsub("[/\\]", "")) > SEGMENTS_MAX then return false end
  local host = txn:get_var("txn.host")
  local routed_host = parent and "*." .. parent or host
  local parts, kept = parts_of(path)
  local route = routes:lookup(routed_host .. canonical(kept) .. "/") or ""
  if route:match("^%d+") ~= index then return false end
  if parent and reaches_nested(index .. ":" .. routed_host .. "/", parts) then return false end
  return not reaches_nested(index .. ":" .. host .. "/", parts)
end)
