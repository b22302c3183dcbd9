-- Removes a route's prefix, and sets its headers. HAProxy's own rules cannot take a header's name from a map.
-- ../option-rules.ts sets the constants.
-- luacheck: read globals REQUEST_FIELD RESPONSE_FIELD MAINTENANCE_FIELD

local function field(txn, at)
  return txn.sc:b64dec(core.tokenize(txn:get_var("txn.options"), "|")[at])
end

local function change_headers(http, lines, delete, add)
  for name, value in lines:gmatch("\n(%S+) ([^\n]*)") do
    delete(http, name)
    if value ~= "" then add(http, name, value) end
  end
end

core.register_action("change-request", { "http-req" }, function(txn)
  local text, http = field(txn, REQUEST_FIELD), txn.http
  -- The client may have escaped letters of the prefix, so only its segments count.
  local _, segments = text:match("^[^\n]*"):gsub("/", "")
  if segments > 0 then
    local rest = txn.sf:path():gsub("/[^/]*", "", segments)
    http:req_set_path(rest == "" and "/" or rest)
    -- A redirect must not append that slash to its target's path.
    if rest == "" then txn:set_var("txn.emptied", true) end
  end
  -- CGI and its relatives read "_" and "." as "-", so a client could replace a header by another spelling.
  local names = text:gsub("[_.]", "-")
  for name in pairs(http:req_get_headers()) do
    if names:find("\n" .. name:gsub("[_.]", "-") .. " ", 1, true) then http:req_del_header(name) end
  end
  change_headers(http, text, http.req_del_header, http.req_add_header)
end)

core.register_action("change-response", { "http-res" }, function(txn)
  change_headers(txn.http, field(txn, RESPONSE_FIELD), txn.http.res_del_header, txn.http.res_add_header)
end)

-- The page of `weft maintenance`. HAProxy's own rule would send each line break as %0A.
core.register_action("show-page", { "http-req" }, function(txn)
  local headers = {
    ["content-type"] = { "text/plain; charset=utf-8" },
    ["x-content-type-options"] = { "nosniff" },
    ["cache-control"] = { "no-store" },
  }
  txn:done({ status = 503, headers = headers, body = field(txn, MAINTENANCE_FIELD) })
end)
