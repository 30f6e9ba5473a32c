-- Leaves a decision in a map of the configuration (config-shortcut.ts), if it holds for all plain requests to that part of the host.
--
-- The map finds the longest key with which a request begins. A host has a key for each path at which its routes may differ, and all get
-- an empty value at first. So a request for /admin never takes the shortcut of /.

local addresses = require('addresses')
local requests = require('requests')
local routes = require('routes')
local tasks = require('tasks')

local shortcuts = {}

local MAX_KEYS = 20000
local MAX_HOST_KEYS = 200
local MAX_TASKS = 100

local map
-- this thread's keys; for each start of a key, its host's paths
local keys, hosts, frame = {}, {}, nil

local function forget()
  for _, key in ipairs(keys) do map:del(key) end
  keys, hosts = {}, {}
end
tasks.on_change(forget)

-- The longest first. Each is open for a shortcut, unless a route tells that very path from those that begin with it.
local function borders_of(request)
  local is_open = { ['/'] = true }
  for _, rule in ipairs(routes.rules_for(request)) do
    if rule.path ~= '' then
      is_open[rule.path] = is_open[rule.path] ~= false and rule.match == 'prefix'
      is_open[rule.path .. '/'] = is_open[rule.path .. '/'] ~= false
    end
  end
  local borders = {}
  for path, open in pairs(is_open) do borders[#borders + 1] = { path = path, is_open = open } end
  table.sort(borders, function(a, b) return #a.path > #b.path end)
  return #borders <= MAX_HOST_KEYS and borders or {}
end

local function begins(text, start)
  return text:sub(1, #start) == start
end

-- The prefix that is removed from each path below `border`: '' for none, nil if that depends on the rest of the path.
local function stripped(step, border)
  for _, prefix in ipairs(step.prefixes) do
    local lower = prefix:lower()
    if begins(border, lower .. '/') and prefix ~= '' then return prefix end
    if begins(border, lower) or begins(lower, border) then return nil end
  end
  return ''
end

-- What the steps do to each path below `border`, as the last four fields of a shortcut; nil if they do more.
local function effects_of(request, border)
  local prefix, add = '', ''
  for _, step in ipairs(request.rule.steps) do
    local kind = step.kind
    if kind == 'strip-prefix' then
      prefix = prefix .. add == '' and stripped(step, border)
      if not prefix then return nil end
    elseif kind == 'add-prefix' then
      add = step.prefix .. add
    elseif kind ~= 'redirect' and not (kind == 'headers' and not step.request[1]) then
      return nil
    end
  end
  local values, headers = {}, {}
  for _, edit in ipairs(request.edits or {}) do
    if not edit.value or edit.value:find('|', 1, true) then return nil end
    values[edit.name] = values[edit.name] or edit.value
  end
  for at, name in ipairs(request.frame.shortcutHeaders) do headers[at], values[name] = values[name] or '', nil end
  if next(values) then return nil end
  return { prefix .. add ~= '' and #prefix or '', add, prefix, request.edits and table.concat(headers, '|') or '' }
end

local function is_plain(request)
  local backend = request.target
  -- Only a valid name is short enough to keep.
  return request.name and not (request.rule.canary or request.has_met_conditions or request.frame.trustedProxies
    or request.frame.clientHeader ~= 'x-forwarded-for' or backend.isOutside or backend.cookie or backend.tlsName or backend.timeoutMs
    or backend.hidesHost or backend.namesClient)
end

-- Call this for a request that was forwarded.
function shortcuts.add(request)
  local backend = request.target
  -- The table or the tasks may have changed while the request has waited.
  local all = is_plain(request) and request.frame == routes.frame() and tasks.until_told(backend)
  local start, path = (all and #all <= MAX_TASKS and request.txn:get_var('txn.key') or ''):match('^(.*\n)(.*)')
  if not start then return end
  map = map or core.get_patref('virt@shortcuts')
  if frame ~= request.frame or #keys > MAX_KEYS then forget() end
  frame = request.frame
  if not hosts[start] then
    hosts[start] = borders_of(request)
    for _, border in ipairs(hosts[start]) do
      keys[#keys + 1] = start .. border.path
      map:add(start .. border.path, '')
    end
  end
  for _, border in ipairs(hosts[start]) do
    if begins(path, border.path) then
      local effects = border.is_open and effects_of(request, border.path)
      border.is_open = false
      if not effects then return end
      local digits = {}
      for at, address in ipairs(all) do digits[at] = addresses.digits(address):sub(-8) end
      local gzip = backend.transport .. (backend.compresses and '-gzip' or '')
      return map:set(start .. border.path, table.concat({
        backend.transport, gzip, #all, table.concat(digits), backend.port, requests.port(request), backend.logged, backend.name,
        table.unpack(effects),
      }, '|'))
    end
  end
end

-- What a second attempt needs of a request that has taken a shortcut.
function shortcuts.state(txn)
  local transport, port, name = txn:get_var('txn.shortcut'):match('^(.-)|.-|.-|.-|(%d+)|.-|.-|(.-)|')
  local method = txn.f:method()
  return {
    target = { transport = transport, port = port, name = name, logged = txn:get_var('txn.route') },
    address = txn:get_var('txn.address'),
    is_repeatable = txn:get_var('txn.size') == 0 and (method == 'GET' or method == 'HEAD'),
  }
end

return shortcuts
