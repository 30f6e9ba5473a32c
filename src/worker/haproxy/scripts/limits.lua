-- Limits of rate and of concurrent requests. All threads must share the counts, so the script names them, pauses, and goes on when the
-- configuration has counted.

local addresses = require('addresses')
local answers = require('answers')
local requests = require('requests')

local limits = {}

local function source_of(request, limit)
  local c = request.txn.c
  if limit.source == 'host' then return c:hex(c:sha1(request.name or '')) end
  if limit.source == 'header' then return c:hex(c:sha1(request.txn.f:req_fhdr(limit.header, 1) or '')) end
  -- One client has all addresses of an IPv6 network.
  local digits = requests.client_digits(request)
  return addresses.is_ipv4(digits) and digits or digits:sub(1, 16)
end

function limits.name(request, step)
  local txn, rates = request.txn, {}
  for at, limit in ipairs(step.rates) do
    rates[at] = ('%s%s %.17g %d'):format(limit.id, source_of(request, limit), limit.everyUs, limit.burst)
  end
  if rates[1] then txn:set_var('txn.rates', table.concat(rates, ' ')) end
  for at, limit in ipairs(step.counts) do txn:set_var('txn.count' .. at - 1, limit.id .. source_of(request, limit)) end
  txn:set_var('txn.limited', true)
end

-- Returns an answer if the request is over a limit.
function limits.enforce(request, step)
  local txn = request.txn
  for at, limit in ipairs(step.counts) do
    if (txn.f:sc_trackers(at - 1) or 0) > limit.requests then return answers.text(429, 'Too Many Requests') end
  end
  local wait_ms = step.rates[1] and txn:get_var('txn.wait') or 0
  if wait_ms < 0 then return answers.text(429, 'Too Many Requests', { ['retry-after'] = { tostring((999 - wait_ms) // 1000) } }) end
  if wait_ms > 0 then core.msleep(wait_ms) end
end

return limits
