-- Counts requests for the limits of rate (limits.lua). All threads share this script.

-- A flood of new clients pushes out those that have been silent longest.
local MAX_CLIENTS = 50000
local MAX_DELAY_US = 500000

-- By limit and client, the time at which its burst is whole again.
local recent, earlier, count = {}, {}, 0

-- Returns the milliseconds for which the request must be delayed. A negative number refuses it, and says when it would have passed.
core.register_converters('take', function(rates)
  local now = core.now()
  local now_us = now.sec * 1000000 + now.usec
  local taken, delay_us = {}, 0
  for key, every_us, burst in rates:gmatch('(%S+) (%S+) (%S+)') do
    local whole_us = math.max(recent[key] or earlier[key] or 0, now_us) + every_us
    local wait_us = whole_us - burst * every_us - now_us
    -- As in Traefik, a request that is only a little early waits.
    if wait_us > math.min(every_us / 2, MAX_DELAY_US) then return -math.ceil(wait_us / 1000) end
    taken[key], delay_us = whole_us, math.max(delay_us, wait_us)
  end
  for key, whole_us in pairs(taken) do
    if not recent[key] then count = count + 1 end
    recent[key] = whole_us
  end
  if count >= MAX_CLIENTS then recent, earlier, count = {}, recent, 0 end
  return math.floor(delay_us / 1000)
end)
