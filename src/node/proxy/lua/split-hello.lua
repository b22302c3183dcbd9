-- Stores the server name of a ClientHello that spans several TLS records (RFC 8446 §5.1) in txn.name.
-- HAProxy's req.ssl_sni reads only one record. ../pass-through.ts sets the constant.
-- luacheck: read globals RECORDS_MAX

-- The content of the field whose length stands at this position, and the position after it.
local function vector(bytes, at, width)
  local first = at + width
  if first - 1 > #bytes then return "", first end
  local after = first + string.unpack(">I" .. width, bytes, at)
  return bytes:sub(first, after - 1), after
end

-- channel:data waits for the bytes, until the frontend's inspect-delay ends.
local function hello_of(channel)
  local message, offset = "", 0
  for _ = 1, RECORDS_MAX do
    local header = channel:data(0, offset + 5) or ""
    if #header < offset + 5 then break end
    local after = offset + 5 + string.unpack(">I2", header, offset + 4)
    message = message .. (channel:data(0, after) or ""):sub(offset + 6)
    local hello, following = vector(message, 2, 3)
    if following - 1 <= #message then return hello end
    offset = after
  end
  return ""
end

local function server_name(hello)
  -- The version and the random bytes come first, then the session, the ciphers and the compression methods.
  local at = 35
  for _, width in ipairs({ 1, 2, 1 }) do at = select(2, vector(hello, at, width)) end
  local extensions = vector(hello, at, 2)
  at = 1
  while at < #extensions do
    local content, after = vector(extensions, at + 2, 2)
    -- RFC 6066 §3
    if extensions:sub(at, at + 1) == "\0\0" then return (vector(content, 4, 2)) end
    at = after
  end
end

core.register_action("read-split-hello", { "tcp-req" }, function(txn)
  local name = server_name(hello_of(txn.req))
  if name then txn:set_var("txn.name", (name:lower():gsub("%.$", ""))) end
end)
