-- Writes a line for each request to the access log (proxy/access-log.ts), and one for each failure to the container's log. HAProxy's own
-- log can neither rotate a file, nor reach one from a process that waits for its last connections.

local addresses = require('addresses')
local forward = require('forward')

local access_log = {}

local FOLDER = '/var/lib/haproxy/'
local FILE_BYTES = 10 * 1024 * 1024
local KEPT_FILES = 4
local MAX_TEXT = 2048
-- A file is full if the longest line would not fit: JSON makes up to six bytes of one.
local FULL_BYTES = FILE_BYTES - 64 * MAX_TEXT
-- what HAProxy counts for the status line of an answer
local STATUS_LINE_BYTES = 35

-- All threads and processes append to one file. Each finds by itself that it is full, and they agree on the next one's name.
local file, number = nil, 0

local function path_of(at)
  return ('%saccess-%08d.log'):format(FOLDER, at)
end

local function open_next()
  if file then file:close() end
  local noted = io.open(FOLDER .. 'newest')
  number = math.max(number + 1, noted and noted:read('n') or 1)
  if noted then noted:close() end
  file = io.open(path_of(number), 'a')
  if not file then
    number = number - 1
    return
  end
  file:setvbuf('no')
  os.remove(path_of(number - KEPT_FILES))
  -- The note is never empty, and never shorter than before.
  local note = io.open(FOLDER .. 'newest', 'r+') or io.open(FOLDER .. 'newest', 'w')
  if note then
    note:write(number)
    note:close()
  end
end

local function append(line)
  if not file then open_next() end
  while file and file:seek('end') > FULL_BYTES do open_next() end
  if file then file:write(line) end
end

local function escape(sign)
  return ('\\u%04x'):format(sign:byte())
end

local function json(text)
  if not text then return '' end
  if #text > MAX_TEXT then text = text:sub(1, MAX_TEXT) end
  return (text:gsub('[%c"\\]', escape))
end

local function body_bytes(txn, request, status, ending)
  if request.method == 'HEAD' or status == 304 then return 0 end
  if request.answer then return #request.answer.body end
  local length = txn:get_var('txn.length')
  if length and ending == '--' then return length end
  local text, count = (txn:get_var('txn.head') or '0 0'):match('(%d+) (%d+)')
  return math.max(0, math.min(length or math.maxinteger, txn.f:bytes_out() - STATUS_LINE_BYTES - text + 4 * count + 2))
end

-- Why the proxy has answered 502, 503 or 504; nil if it has not.
local function cause_of(txn, request, ending)
  if request.answer then return request.answer.cause end
  if ending:find('^[Ss]C') then return 'no connection to the task: ' .. (txn.f:bc_err_str() or 'it does not answer') end
  return ending == 'sH' and 'the task did not answer in time' or ending:find('^[SP]H') and 'the task gave no valid answer'
end

function access_log.finish(txn, request)
  local f = txn.f
  local status, ending = f:txn_status() or 0, f:txn_sess_term_state()
  local target = request.target or request.rule and request.rule.backend
  local address = request.address and forward.served(txn, request)
  local upstream = address and addresses.with_port(address, target.port) or ''
  local cause = cause_of(txn, request, ending)
  if cause then
    local service = target and (target.service or target.name) or ''
    local line = ('%d %s %s%s %s: %s'):format(status, request.method, request.host, request.uri:sub(1, 512), service, cause)
    io.stderr:write('[WARNING] ' .. json(line) .. '\n')
  end
  if request.is_relayed or request.is_probe or not request.frame.logsAccess then return end
  -- The client has left before an answer.
  if status < 0 or not request.answer and ending:find('^C[RQCH]') then status = 0 end
  local end_us = f:date(0, 'us')
  append('{"ts":' .. end_us .. 'e-6,"duration":' .. math.max(0, end_us - request.start_us) .. 'e-6,"status":' .. status
    .. ',"size":' .. body_bytes(txn, request, status, ending) .. ',"route":"' .. json(request.rule and request.rule.url)
    .. '","service":"' .. json(target and target.service) .. '","upstream":"' .. upstream .. '","user_id":"' .. json(request.user)
    .. '","agent":"' .. json(request.agent) .. '","referer":"' .. json(request.referer) .. '","request":{"client_ip":"' .. request.client
    .. '","method":"' .. json(request.method) .. '","host":"' .. json(request.host) .. '","uri":"' .. json(request.uri)
    .. '","proto":"HTTP/' .. json(request.version) .. '"}}\n')
end

return access_log
