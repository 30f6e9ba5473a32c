-- Reads a visitor's request, finds its client, and sets the headers that tasks trust to come from the proxy. No client may set those.

local addresses = require('addresses')
local answers = require('answers')
local paths = require('paths')

local requests = {}

-- The client of a request whose trusted proxy names no valid address.
local UNKNOWN = '0.0.0.0'
local MAX_ENTRIES = 8
local MAX_KEPT = 1000

local function set_of(text)
  local set = {}
  for word in text:gmatch('%S+') do set[word] = true end
  return set
end

local REMOVED = set_of([[forwarded swarmctl-entry x-real-ip keep-alive proxy-connection proxy-authorization x-forwarded-for
  x-forwarded-host x-forwarded-method x-forwarded-port x-forwarded-prefix x-forwarded-proto x-forwarded-server x-forwarded-uri]])
-- A client must not remove these by naming them in Connection.
local FRAMING = set_of('host content-length transfer-encoding')

-- CGI, WSGI and PHP turn `-`, `_` and `.` in a name into `_`, so an application cannot tell such names apart.
local function plain(name)
  return (name:gsub('[_.]', '-'))
end

-- What follows from the names of a request's headers; nil if one is invalid.
local function study(text, client_header)
  local names = { has = {}, spellings = {}, removed = {} }
  for name in text:gmatch('[^:]+') do
    if not name:find("^[%w!#$%%&'*+.^_`|~-]+$") then return nil end
    local usual = plain(name)
    if not names.has[name] then
      names.has[name] = true
      names.spellings[usual] = names.spellings[usual] or {}
      table.insert(names.spellings[usual], name)
      local is_forwarded = usual:find('^x%-forwarded') and (name:sub(1, 12) ~= usual:sub(1, 12) or usual:find('^x%-forwarded%-tls'))
      if REMOVED[usual] or usual == client_header or is_forwarded then table.insert(names.removed, name) end
    end
  end
  return names
end

-- Browsers send few distinct lists of names, so the results are kept.
local function names_of(text, frame)
  local kept = frame.kept_names
  if not kept or frame.kept_count >= MAX_KEPT then
    kept = {}
    frame.kept_names, frame.kept_count = kept, 0
  end
  local names = kept[text]
  if names then return names end
  names = study(text, frame.clientHeader)
  if #text < 1024 then kept[text], frame.kept_count = names, frame.kept_count + 1 end
  return names
end

-- All lines of a header, in their order.
function requests.values(request, name)
  local f, values = request.txn.f, {}
  for at = 1, f:req_fhdr_cnt(name) do values[at] = f:req_fhdr(name, at) end
  return values
end

local function entries(request, name)
  local all = {}
  if not request.names.has[name] then return all end
  for entry in (table.concat(requests.values(request, name), ',') .. ','):gmatch('([^,]*),') do
    all[#all + 1] = entry:match('^%s*(.*%S)') or ''
  end
  return all
end

-- Removes a header in every spelling, and sets it if there is a value.
function requests.set(request, name, value)
  local http = request.txn.http
  for _, spelling in ipairs(request.names.spellings[plain(name)] or {}) do http:req_del_header(spelling) end
  http:req_del_header(name)
  if not value then return end
  http:req_add_header(name, value)
  -- HAProxy says nothing if its buffer is full.
  if request.txn.f:req_fhdr_cnt(name) == 0 then error('there is no room for the header ' .. name) end
end

-- with the changes of the steps so far
function requests.url(request)
  return request.scheme .. '://' .. request.host .. request.path .. request.query
end

-- The port that the client has named.
function requests.port(request)
  return request.host:match(':(%d+)$') or request.scheme == 'https' and '443' or '80'
end

function requests.client_digits(request)
  request.digits = request.digits or addresses.digits(request.client)
  return request.digits
end

-- Reads the header from the right, and takes the first entry that is no trusted proxy. Entries further left may be forged by the client.
local function read_front(request, frame)
  local schemes = entries(request, 'x-forwarded-proto')
  local scheme = (schemes[#schemes] or ''):lower()
  if scheme == 'https' or scheme == 'wss' then request.scheme = 'https' end
  local named = entries(request, frame.clientHeader)
  if #named == 1 and named[1] == '' then return end
  for at = #named, 1, -1 do
    local address = #named - at < MAX_ENTRIES and #named[at] < 100 and addresses.of_entry(named[at])
    if not address or not addresses.within(addresses.digits(address), frame.trustedProxies) then
      request.client, request.digits = address or UNKNOWN, nil
      request.txn:set_var('txn.client', request.client)
      return
    end
  end
end

-- HAProxy passes on the headers that concern only one connection.
local function remove_hop_headers(request)
  local http, has = request.txn.http, request.names.has
  local upgrades = false
  for _, entry in ipairs(entries(request, 'connection')) do
    local name = entry:lower()
    if name == 'upgrade' then
      upgrades = has.upgrade
    elseif has[name] and not FRAMING[name] then
      http:req_del_header(name)
    end
  end
  if upgrades then
    http:req_set_header('connection', 'Upgrade')
  else
    http:req_del_header('connection')
    http:req_del_header('upgrade')
  end
  if has.te and not table.concat(entries(request, 'te'), ','):find('trailers', 1, true) then http:req_del_header('te') end
end

-- All fields that a usual request gets, so that the table need not grow.
function requests.new()
  return {
    txn = false, frame = false, names = false, method = '', version = '', host = '', uri = '', path = '', query = '',
    is_secure = false, scheme = '', client = '', name = false, rule = false, target = false, address = false,
    is_repeatable = false,
  }
end

-- Returns an answer if the request is refused.
function requests.read(request)
  local txn, frame = request.txn, request.frame
  local f, http = txn.f, txn.http
  local uri, host = f:pathq() or '', f:req_fhdr('host') or ''
  local names = names_of(f:req_hdr_names(':') or '', frame)
  request.method, request.version = f:method(), f:req_ver()
  request.host, request.uri, request.names = host, uri, names
  request.path, request.query = uri:match('^([^?]*)(.*)')
  request.is_secure = f:ssl_fc()
  request.scheme = request.is_secure and 'https' or 'http'
  request.client = f:src() or UNKNOWN
  if request.client == UNKNOWN and f:so_name() == 'probe' then txn:set_loglevel(-1) end
  if not names or not (names.has.host or request.version == '1.0') then return answers.bad_request() end
  if uri:find('[%c #]') or request.method == 'CONNECT' then return answers.bad_request() end
  if uri == '' and request.method == 'OPTIONS' then return { status = 200, body = '', headers = {} } end
  if uri:byte() ~= 47 then return answers.bad_request() end
  if request.path:find('%', 1, true) and request.path:gsub('%%%x%x', ''):find('%', 1, true) then return answers.bad_request() end

  local has = names.has
  local escaped = paths.escaped(request.path)
  if escaped ~= request.path then
    request.path = escaped
    http:req_set_path(escaped)
  end
  if frame.trustedProxies and addresses.within(requests.client_digits(request), frame.trustedProxies) then read_front(request, frame) end
  if has.connection or has.upgrade or has.te then remove_hop_headers(request) end
  for _, name in ipairs(names.removed) do http:req_del_header(name) end
  local client, scheme = request.client, request.scheme
  http:req_add_header('x-forwarded-for', client)
  if has.host then http:req_add_header('x-forwarded-host', host) end
  http:req_add_header('x-forwarded-port', requests.port(request))
  http:req_add_header('x-forwarded-proto', scheme)
  http:req_add_header('x-real-ip', client)
  if frame.clientHeader ~= 'x-forwarded-for' then http:req_set_header(frame.clientHeader, client) end
end

return requests
