-- The addresses of a service's tasks, or of an outside host. The node's name server has them, also while swarmd is stopped, and knows
-- which tasks this node cannot reach. They are kept until it says that something has changed.

local addresses = require('addresses')
local dns = require('dns')

local tasks = {}

-- for an outside host, and for all while the name server tells no changes
local KEEP_MS = 100
local ANSWER_MS = 5000
local RETRY_MS = 100
local KNOCK_SOCKET = 'unix@/run/swarmctl/knock.sock'
-- above the configuration's time for a connection
local KNOCK_SECONDS = 3
-- how long a request waits for a task that accepts it
local WAIT_MS = 5000

-- by name
local kept = {}
local is_told, is_watching, is_used = false, false, false

local listener

local function now_ms()
  local now = core.now()
  return now.sec * 1000 + now.usec / 1000
end

local function is_stopping()
  return core.get_info().Stopping == 1
end

-- Ends after a minute without a question for it, and when the process should end, which an open connection would prevent.
local function watch(names)
  local socket = dns.connect(names.changeWaitMs + ANSWER_MS)
  local state, used_ms = 0, now_ms()
  while socket and now_ms() - used_ms < 60000 and not is_stopping() do
    local found = dns.ask(socket, names.change .. state .. names.suffix, dns.A)
    if not (found and found[1]) then break end
    local number = tonumber(addresses.digits(found[1]):sub(-8), 16)
    if is_used then is_used, used_ms = false, now_ms() end
    if number ~= state then
      kept, state, is_told = {}, number, true
      listener()
      core.msleep(KEEP_MS)
    end
  end
  is_told = false
  listener()
  if socket then socket:close() end
  core.msleep(1000)
  is_watching = false
end

local function look_up(name, is_outside)
  local fixed = is_outside and (addresses.digits(name) and name or dns.in_hosts(name))
  if fixed then return { fixed } end
  local socket = dns.connect(ANSWER_MS)
  if not socket then return nil end
  local found = dns.ask(socket, name, dns.A)
  -- Tasks have only IPv4 addresses.
  local more = is_outside and dns.ask(socket, name, dns.AAAA)
  socket:close()
  if not more then return found end
  return table.move(more, 1, #more, #(found or {}) + 1, found or {})
end

-- `call` runs when a result of `until_told` may no longer be true.
function tasks.on_change(call)
  listener = call
end

-- The addresses, if they are known and a change would be told.
function tasks.until_told(target)
  local known = is_told and not target.isOutside and kept[target.name]
  return known and known[1] and known
end

function tasks.addresses(target, names)
  is_used = true
  if not is_watching then
    is_watching = true
    core.register_task(watch, names)
  end
  local store, name = kept, target.name
  local known = store[name]
  if tasks.until_told(target) then return known end
  local at_ms = now_ms()
  if known and at_ms < known.until_ms then return known end
  local found = look_up(name, target.isOutside)
  if not found then return {} end
  found.until_ms = at_ms + KEEP_MS
  -- If a change was told meanwhile, `store` is no longer in use.
  store[name] = found
  return found
end

-- For KNOCK in config-backends.ts.
function tasks.knocked(txn)
  txn.res:send('y')
end

local function accepts(address, port)
  local socket = core.tcp()
  socket:settimeout(KNOCK_SECONDS)
  local source = address:find(':', 1, true) and 'TCP6 ::' or 'TCP4 0.0.0.0'
  local line = ('PROXY %s %s 0 %s\r\n'):format(source, address, port)
  local is_open = socket:connect(KNOCK_SOCKET) and socket:send(line) and socket:receive(1)
  socket:close()
  return is_open
end

-- `first` and `last` are addresses, and may be nil.
local function in_turn(all, is_ordered, first, last)
  local turn, offset = {}, is_ordered and 0 or math.random(#all + 1)
  local has_last = false
  for at = 1, #all do
    local address = all[(at + offset - 1) % #all + 1]
    if address == last then has_last = true else table.insert(turn, address == first and 1 or #turn + 1, address) end
  end
  if has_last then turn[#turn + 1] = last end
  return turn
end

-- Waits for an address that accepts a connection. Without one, the second result says whether the target has any address.
function tasks.await(target, names, first, last)
  local is_held = not target.isOutside and tasks.addresses({ name = names.held .. target.name, isOutside = false }, names)[1]
  local until_ms = now_ms() + math.min(target.timeoutMs or math.huge, is_held and names.holdMs or WAIT_MS)
  while true do
    local all = tasks.addresses(target, names)
    for _, address in ipairs(in_turn(all, target.isOutside, first, last)) do
      if accepts(address, target.port) then return address end
      if now_ms() >= until_ms then break end
    end
    if now_ms() >= until_ms then return nil, all[1] ~= nil end
    core.msleep(RETRY_MS)
  end
end

return tasks
