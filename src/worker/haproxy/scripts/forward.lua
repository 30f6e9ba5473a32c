-- Chooses the task for a request, and tells the configuration how to reach it. A second attempt passes through the relay (config.ts).

local addresses = require('addresses')
local answers = require('answers')
local routes = require('routes')
local tasks = require('tasks')

local forward = {}

local SAFE = { GET = true, HEAD = true, OPTIONS = true, TRACE = true }
local EXPECTS_BODY = { POST = true, PUT = true, PATCH = true }
local ORDER = { 'phase', 'name', 'port', 'transport', 'timeoutMs', 'sni', 'isOutside', 'address', 'logged', 'maxBody', 'isGated' }

local function cookie_of(request, backend)
  return backend.cookie and request.txn.f:req_cook(backend.cookie)
end

-- The value of a sticky cookie is the same on every node, and does not reveal the address.
local function mark_of(request, backend, address)
  backend.marks = backend.marks or {}
  if not backend.marks[address] then
    local c = request.txn.c
    local digest = c:hmac(addresses.with_port(address, backend.port), 'sha256', c:base64(backend.serviceId))
    backend.marks[address] = c:hex(digest):lower()
  end
  return backend.marks[address]
end

-- With a sticky cookie, the share divides only new clients, until it is 100.
local function backend_of(request)
  local main, canary = request.rule.backend, request.rule.canary
  if not canary then return main end
  if canary.percent < 100 and cookie_of(request, main) then return main end
  if cookie_of(request, canary.backend) then return canary.backend end
  return math.random(100) <= canary.percent and canary.backend or main
end

local function choose(request, target)
  local all = tasks.addresses(target, request.frame.names)
  local cookie = cookie_of(request, target)
  request.cookie = cookie
  if cookie then
    for _, address in ipairs(all) do
      if mark_of(request, target, address) == cookie then return address end
    end
  end
  return all[(#all < 2 or target.isOutside and not target.cookie) and 1 or math.random(#all)]
end

local function no_task(target, has_addresses)
  if has_addresses then return answers.failure(502, 'no address accepts a connection') end
  if target.isOutside then return answers.failure(502, 'the host has no address, or only refused ones') end
  return answers.failure(503, 'the service has no running task')
end

local function aim(request, target, address, variant)
  local txn = request.txn
  request.address = address
  txn:set_var('txn.address', address)
  txn:set_var('txn.port', target.port)
  if request.sni then txn:set_var('txn.sni', request.sni) end
  if target.timeoutMs then txn:set_var('txn.timeout', target.timeoutMs) end
  txn:set_var('txn.backend', target.transport .. variant)
end

-- Returns whether the request may have a body, and whether HAProxy has all of it.
local function body_of(request)
  local f, has = request.txn.f, request.names.has
  if has['content-length'] then
    local length = request.txn:get_var('txn.size')
    return length > 0, f:req_body_len() >= length
  end
  local is_open = has['transfer-encoding'] or not SAFE[request.method] and request.version:byte() > 49
  return is_open, not is_open
end

-- Some servers answer such a request with 411, and some programs fail on it.
local function is_empty_without_length(request)
  local f, has = request.txn.f, request.names.has
  if not EXPECTS_BODY[request.method] or has['content-length'] or has['transfer-encoding'] or has.upgrade then return false end
  return request.version ~= '1.0' and f:internal_htx_has_eom() and f:req_body_len() == 0
end

function forward.start(request)
  local txn, backend = request.txn, backend_of(request)
  request.target = backend
  if request.rule.canary then txn:set_var('txn.route', backend.logged) end
  local has, has_body, is_whole = request.names.has, body_of(request)
  request.is_repeatable = not has_body and (SAFE[request.method] or has['idempotency-key'] or has['x-idempotency-key'])
  local address, has_addresses = choose(request, backend), nil
  -- Behind the gate, a refused connection looks like a lost request. So one that must not be sent twice first finds a task that listens.
  if not address or backend.isGated and not request.is_repeatable then
    address, has_addresses = tasks.await(backend, request.frame.names, address)
  end
  if not address then return no_task(backend, has_addresses) end

  local host = request.task_host or backend.hidesHost and (backend.outsideHost or addresses.with_port(address, backend.port))
  if host then txn.http:req_set_header('host', host) end
  if backend.tlsName then request.sni = backend.tlsName ~= '' and backend.tlsName or routes.bare_host(request):gsub('%.$', '') end
  if backend.namesClient then txn:set_var('txn.source', request.client) end
  if backend.cookie then txn:set_var('txn.edits', true) end
  -- Only behind the relay do the proxy's own failures become usual answers, which a page can replace and which reach a client that is
  -- still sending.
  local is_counted_there = request.counts_body and has_body
  if is_empty_without_length(request) then
    txn.http:req_add_header('content-length', '0')
    txn:set_var('txn.server', 'relay-http2')
  elseif request.pages or is_counted_there then
    local is_grpc = (txn.f:req_fhdr('content-type') or ''):find('^application/grpc')
    txn:set_var('txn.server', is_counted_there and not is_grpc and 'relay-http1' or 'relay')
  elseif not is_whole and not backend.isH2c then
    -- If a reused connection breaks and HAProxy lacks a copy of the request, it hangs up on the client, and a browser sends it again.
    txn:set_var('txn.server', 'fresh')
  end
  local variant = (backend.compresses and has['accept-encoding'] and '-gzip' or '')
    .. (request.counts_body and not is_counted_there and '-counted' or '')
  aim(request, backend, address, variant)
end

function forward.order_text(fields)
  local words = {}
  for at, name in ipairs(ORDER) do words[at] = tostring(fields[name] or '') end
  return table.concat(words, '\n')
end

-- Notes what has become of the first attempt.
function forward.judge(txn, request)
  local was_sent = txn.f:bc_timer_connect() >= 0
  -- Over h2c too, HAProxy reports a refused connection as one that was made and then lost.
  local may_have_missed = txn.f:bc_reused() or request.target.isGated or txn:get_var('txn.h2c')
  request.phase = not was_sent and 'unsent' or request.is_repeatable and may_have_missed and 'repeat' or 'lost'
end

-- What the relay must do with a request.
function forward.order(txn, request)
  local phase = txn.f:txn_conn_retries() == 0 and 'first' or request.phase or 'lost'
  local own = { phase = phase, sni = request.sni, address = request.address, maxBody = request.counts_body }
  return forward.order_text(setmetatable(own, { __index = request.target }))
end

function forward.relay(request)
  local txn, target, at = request.txn, {}, 0
  for word in (txn:get_var('txn.order') .. '\n'):gmatch('(.-)\n') do
    at = at + 1
    target[ORDER[at]] = word ~= '' and word or nil
  end
  target.timeoutMs = tonumber(target.timeoutMs)
  request.target, request.sni, request.address = target, target.sni, target.address
  request.method, request.host, request.uri = txn.f:method(), txn.f:req_fhdr('host') or '', txn.f:pathq() or ''
  txn:set_var('txn.route', target.logged or '')
  txn:set_var('txn.request', request.method .. ' ' .. request.host .. request.uri)
  request.is_repeatable = SAFE[request.method] and (txn.f:req_hdr_val('content-length') or 0) == 0
  local phase = target.phase
  if phase == 'lost' then
    txn:set_var('txn.address', target.address)
    local doubt = target.isGated and ', or its certificate is invalid' or ''
    return answers.failure(502, 'the task has closed the connection without an answer' .. doubt)
  end
  local address = phase == 'first' and (target.address or choose(request, target))
  if not address then
    -- The request itself may have crashed the task, so it gets one more attempt, and at the same task if that still listens.
    local first, last = phase == 'repeat' and target.address, phase == 'unsent' and target.address
    local has_addresses
    address, has_addresses = tasks.await(target, request.frame.names, first, last)
    if not address then return no_task(target, has_addresses) end
    txn:set_var('txn.last', true)
    txn:set_var('txn.server', 'fresh')
  elseif not SAFE[request.method] then
    txn:set_var('txn.server', 'fresh')
  end
  request.counts_body = tonumber(target.maxBody)
  if request.counts_body then txn:set_var('txn.max_body', request.counts_body) end
  aim(request, target, address, request.counts_body and '-counted' or '')
end

function forward.edit(request)
  local txn, backend = request.txn, request.target
  local address = backend and backend.cookie and txn:get_var('txn.address')
  local mark = address and mark_of(request, backend, address)
  if mark and mark ~= request.cookie then
    local attributes = request.cookie_attributes or request.scheme == 'https' and 'Path=/; Secure; SameSite=None' or 'Path=/'
    txn.http:res_add_header('set-cookie', backend.cookie .. '=' .. mark .. '; ' .. attributes)
  end
  answers.edit(request)
end

return forward
