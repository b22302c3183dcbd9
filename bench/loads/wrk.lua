-- wrk's result as one line of JSON. The first argument is how many milliseconds each connection pauses
-- on average before a request: that makes a rate that does not depend on how fast the answers are.
-- A second argument ends the run after that many milliseconds, because wrk's own option takes whole seconds.

-- The latencies are printed as shares below a value: wrk looks each value of its histogram up from the start, and
-- telling all of them took as much CPU time as a seventh of the requests.
local percents = {}
for percent = 1, 99 do percents[#percents + 1] = percent end
for _, percent in ipairs({ 99.3, 99.6, 99.8, 99.9, 99.95, 99.99, 100 }) do
  percents[#percents + 1] = percent
end

-- The time for which the machine's processors have been idle.
local function idleMs()
  local file = assert(io.open("/proc/uptime"))
  local _, idleS = file:read("*n", "*n")
  file:close()
  return 1000 * idleS
end

local idleBefore

-- wrk calls this just before it starts the thread.
function setup()
  idleBefore = idleMs()
end

-- wrk's main thread sleeps until the run is over, and any handled signal ends that sleep.
local function endAfter(ms)
  local ffi = require("ffi")
  ffi.cdef("void *signal(int, void *); unsigned ualarm(unsigned, unsigned); int getpid(void);")
  local SIGALRM, harmless = 14, ffi.C.getpid
  ffi.C.signal(SIGALRM, harmless)
  ffi.C.ualarm(1000 * ms, 0)
end

function init(args)
  if args[2] then endAfter(tonumber(args[2])) end
  local pauseMs = tonumber(args[1] or "0")
  if pauseMs > 0 then
    function delay() return math.random(1, 2 * pauseMs - 1) end
  end
end

function done(summary, latency, requests)
  local quantiles = {}
  for i, percent in ipairs(percents) do
    quantiles[i] = string.format("[%.2f,%d]", percent, latency:percentile(percent))
  end
  local e = summary.errors
  io.write(string.format(
    '\nRESULT {"requests":%d,"bytes":%d,"durationUs":%d,"idleMs":%.0f,"failed":%d,"quantiles":[%s]}\n',
    summary.requests, summary.bytes, summary.duration, idleMs() - idleBefore,
    e.connect + e.read + e.write + e.status + e.timeout, table.concat(quantiles, ",")))
end
