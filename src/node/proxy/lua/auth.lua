-- Asks the daemon whether a request's password is right, and stores the answer in txn.verdict.
-- ../auth/auth-rules.ts sets the constants.
-- luacheck: read globals LOCKS_MAP ROUTES_MAP SERVICES_MAP LIMITS NO_USERS CHECK_SOCKET CHECK_SECONDS RETRY_MS TOKEN_LENGTH_MAX

local locks = Map.new(LOCKS_MAP, Map._str)
local routes = Map.new(ROUTES_MAP, Map._beg)
local services = Map.new(SERVICES_MAP, Map._str)

local function ask(question)
  local socket = core.tcp()
  socket:settimeout(CHECK_SECONDS)
  local verdict = socket:connect("unix@/" .. CHECK_SOCKET) and socket:send(question) and socket:receive("*l")
  socket:close()
  return verdict
end

-- Another limit may replace the password during a check, and the request is already past the rules for that limit.
-- So it continues only if its route still has the host, and refuses nobody.
local function is_open(txn)
  local index, host = txn:get_var("txn.index"), txn:get_var("txn.host")
  local route = routes:lookup(host .. "/") or routes:lookup(host:gsub("^[^.]*", "*") .. "/") or ""
  return route:match("^%d+") == index and not services:lookup(index):find("|.*[" .. LIMITS .. "]")
end

local function verdict_of(txn, token)
  local list = locks:lookup(txn:get_var("txn.id"))
  -- The key must not record a verdict of another list.
  if list ~= txn:get_var("txn.list") then txn:unset_var("txn.key") end
  if list == nil then return is_open(txn) and "right" or "none" end
  if list == NO_USERS then return "none" end
  if token == nil or #token > TOKEN_LENGTH_MAX then return "wrong" end
  local client = txn:get_var("txn.client") or txn.sf:src()
  return ask(table.concat({ list, token, client, txn:get_var("txn.index") }, " ") .. "\n")
end

core.register_action("check-password", { "http-req" }, function(txn)
  local header = txn.f:req_fhdr_cnt("authorization") == 1 and txn.sf:req_fhdr("authorization") or ""
  local token = header:match("^[Bb][Aa][Ss][Ii][Cc] +([%w+/]+=?=?)$")
  local deadline = core.now().sec + CHECK_SECONDS
  repeat
    local verdict = verdict_of(txn, token)
    if verdict and verdict ~= "again" then
      txn:set_var("txn.verdict", verdict)
      return
    end
    core.msleep(RETRY_MS)
  until core.now().sec > deadline
end)
