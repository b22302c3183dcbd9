-- The scripts in src/node/proxy/lua run in HAProxy, which has Lua 5.3 or newer and these objects.
std = "lua53"
read_globals = { "core", "Map" }
max_line_length = 130
