-- Asks the container's name server. Lua has only TCP sockets.

local dns = { A = 1, AAAA = 28 }

local server
for line in io.lines('/etc/resolv.conf') do server = server or line:match('^nameserver%s+(%S+)') end

-- The address that /etc/hosts has for a name; `service update --host-add` writes it.
function dns.in_hosts(name)
  local file <close> = assert(io.open('/etc/hosts'))
  for address, names in ('\n' .. file:read('a'):lower()):gmatch('\n[ \t]*([%x.:]+)([ \t][^#\n]*)') do
    if (names:gsub('%s', ' ') .. ' '):find(' ' .. name .. ' ', 1, true) then return address end
  end
end

local function after_name(message, at)
  while true do
    local length = message:byte(at)
    if length == 0 then return at + 1 end
    if length >= 0xc0 then return at + 2 end
    at = at + 1 + length
  end
end

local function addresses_in(message)
  local found = {}
  local count = ('>I2'):unpack(message, 7)
  local at = after_name(message, 13) + 4
  for _ = 1, count do
    local type, data
    type, data, at = ('>I2xxxxxxs2'):unpack(message, after_name(message, at))
    if type == dns.A then found[#found + 1] = ('%d.%d.%d.%d'):format(data:byte(1, 4)) end
    if type == dns.AAAA then found[#found + 1] = (('%x:'):rep(7) .. '%x'):format(('>I2I2I2I2I2I2I2I2'):unpack(data)) end
  end
  return found
end

-- A connection, which the caller must close; nil if there is none.
function dns.connect(timeout_ms)
  local socket = core.tcp()
  socket:settimeout(timeout_ms / 1000)
  if socket:connect(server, 53) then return socket end
  socket:close()
end

-- The addresses of a name; nil if the server does not answer.
function dns.ask(socket, name, type)
  local labels = name:gsub('([^.]+)%.?', function(label) return ('s1'):pack(label) end)
  local question = ('>I2I2I2I2I2I2'):pack(1, 0x100, 1, 0, 0, 0) .. labels .. ('>xI2I2'):pack(type, 1)
  local head = socket:send(('>s2'):pack(question)) and socket:receive(2)
  local length = head and #head == 2 and ('>I2'):unpack(head)
  local message = length and socket:receive(length)
  if not message or #message < length then return nil end
  local NO_ERROR, NO_SUCH_NAME = 0, 3
  local code = message:byte(4) & 15
  return code == NO_ERROR and addresses_in(message) or code == NO_SUCH_NAME and {} or nil
end

return dns
