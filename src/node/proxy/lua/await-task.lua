-- Lets a request wait for its service's next task. HAProxy has no rule that waits for a server.
-- ../haproxy-config.ts sets the constants.
-- luacheck: read globals SERVICES_MAP WAITING_FLAG POLLS_MAX POLL_MS

local services = Map.new(SERVICES_MAP, Map._str)

core.register_action("await-task", { "http-req", "tcp-req" }, function(txn)
  local index = txn:get_var("txn.index")
  for _ = 1, POLLS_MAX do
    if not (services:lookup(index) or ""):find("|.*" .. WAITING_FLAG) then return end
    core.msleep(POLL_MS)
  end
end)
