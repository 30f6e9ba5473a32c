-- Sends the proxy's own requests: to servers for forward auth and error pages, and to the programs that check passwords. Each passes a
-- front end of the configuration, which speaks TLS and HTTP/2, and gives every answer a tidy form.

local forward = require('forward')
local routes = require('routes')

local peers = {}

local SOCKETS = 'unix@/run/swarmctl/'
-- An answer of the proxy must fit into one of HAProxy's buffers.
local MAX_ANSWER = 68 * 1024
local TIMEOUT_SECONDS = 45
local HOP_HEADERS = { 'connection', 'keep-alive', 'transfer-encoding', 'content-length', 'upgrade', 'expect', 'te', 'trailer' }

local function dechunked(text)
  local parts, at = {}, 1
  while true do
    local digits, first = text:match('^(%x+)\r\n()', at)
    local length = digits and tonumber(digits, 16)
    if not length then return nil end
    if length == 0 then return table.concat(parts) end
    parts[#parts + 1], at = text:sub(first, first + length - 1), first + length + 2
  end
end

-- `body` is nil if it is cut off.
local function parsed(text)
  local status, head, rest = text:match('^HTTP/1%.%d (%d%d%d)(.-\r\n)\r\n(.*)')
  if not status then return nil end
  if tonumber(status) < 200 then return parsed(rest) end
  local headers = {}
  for name, value in head:gmatch('\n([^:]+): ?([^\r]*)') do
    headers[name:lower()] = headers[name:lower()] or {}
    table.insert(headers[name:lower()], value)
  end
  local length = headers['content-length'] and tonumber(headers['content-length'][1])
  local body = headers['transfer-encoding'] and dechunked(rest) or not headers['transfer-encoding'] and rest or nil
  if #text >= MAX_ANSWER or length and #rest < length then body = nil end
  for _, name in ipairs(HOP_HEADERS) do headers[name] = nil end
  local is_from_relay = headers['swarmctl-failed'] ~= nil
  headers['swarmctl-entry'], headers['swarmctl-failed'] = nil, nil
  return { status = tonumber(status), headers = headers, body = body, is_from_relay = is_from_relay }
end

-- Sends a GET. `headers` has a list of values for each name. Returns nil if there is no answer.
function peers.exchange(socket_name, first_bytes, uri, headers)
  local lines = { first_bytes .. 'GET ' .. uri .. ' HTTP/1.1', 'connection: close' }
  for name, values in pairs(headers) do
    for _, value in ipairs(values) do lines[#lines + 1] = name .. ': ' .. value end
  end
  local socket = core.tcp()
  socket:settimeout(TIMEOUT_SECONDS)
  local is_sent = socket:connect(SOCKETS .. socket_name) and socket:send(table.concat(lines, '\r\n') .. '\r\n\r\n')
  local text = is_sent and socket:receive(MAX_ANSWER)
  socket:close()
  return text and parsed(text)
end

-- The request's headers, without those that an auth server would trust more than the proxy's, such as Authelia's X-Original-Url.
function peers.headers_of(request)
  local headers = {}
  for name, values in pairs(request.txn.http:req_get_headers()) do
    if not name:find('^x%-original%-') and not name:find('^x_') then headers[name] = table.move(values, 0, #values, 1, {}) end
  end
  for _, name in ipairs(HOP_HEADERS) do headers[name] = nil end
  headers['x-forwarded-for'] = { request.client }
  return headers
end

function peers.ask(request, peer, uri, headers)
  local sni = peer.tlsName == '' and routes.bare_host(request) or peer.tlsName
  local own = { phase = 'first', sni = sni, logged = request.rule.backend.logged }
  local order = forward.order_text(setmetatable(own, { __index = peer }))
  local VERSION_2, TCP_4, ORDER_FIELD = 0x21, 0x11, 0xE0
  local fields = ('\0'):rep(12) .. ('>Bs2'):pack(ORDER_FIELD, order)
  return peers.exchange('relay.sock', '\r\n\r\n\0\r\nQUIT\n' .. ('>BBs2'):pack(VERSION_2, TCP_4, fields), uri, headers)
end

return peers
