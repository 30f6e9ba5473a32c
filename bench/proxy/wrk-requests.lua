-- The requests of bench/proxy/browser-load.ts for wrk. They take the hosts of the arguments in turn.

local requests, turn = {}, 0
local pause_ms = tonumber(os.getenv("PAUSE_MS"))

-- The URL's host is only the server name of TLS.
function wrk.resolve(_, port)
  wrk.addrs = wrk.lookup(os.getenv("ADDRESS"), port)
end

function init(hosts)
  for at, host in ipairs(hosts) do
    wrk.headers.Host = host
    requests[at] = wrk.format()
  end
end

function request()
  turn = turn % #requests + 1
  return requests[turn]
end

if pause_ms > 0 then
  function delay()
    return pause_ms
  end
end

function done(summary)
  local errors = summary.errors
  local broken = errors.connect + errors.read + errors.write + errors.timeout
  print(string.format("answered %d failed %d in %d us", summary.requests - errors.status, errors.status + broken, summary.duration))
end
