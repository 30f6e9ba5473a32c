-- IP addresses. HAProxy's own parser would ask a name server about a client's text.

local addresses = {}

local MAPPED = '00000000000000000000ffff'

local function ipv4_digits(text)
  local parts = { text:match('^(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)$') }
  for at, part in ipairs(parts) do
    if tonumber(part) > 255 or part:find('^0.') then return nil end
    parts[at] = ('%02x'):format(tonumber(part))
  end
  return parts[1] and table.concat(parts)
end

local function group_digits(text)
  local digits = ''
  if text == '' then return digits end
  for group in (text .. ':'):gmatch('(.-):') do
    local more = group:find('^%x%x?%x?%x?$') and ('000' .. group):sub(-4) or ipv4_digits(group)
    if not more then return nil end
    digits = digits .. more
  end
  return digits
end

-- The address as 32 hexadecimal digits, with IPv4 mapped into IPv6; nil if the text is no address.
function addresses.digits(text)
  if #text > 45 then return nil end
  local ipv4 = ipv4_digits(text)
  if ipv4 then return MAPPED .. ipv4 end
  local before, after = text:lower():match('^(.-)::(.*)$')
  local head, tail = group_digits(before or text:lower()), group_digits(after or '')
  if not (head and tail) then return nil end
  local missing = 32 - #head - #tail
  if (before and missing > 0) or (not before and missing == 0) then return head .. ('0'):rep(missing) .. tail end
end

function addresses.is_ipv4(digits)
  return digits:sub(1, #MAPPED) == MAPPED
end

function addresses.within(digits, ranges)
  local is_ipv4 = addresses.is_ipv4(digits)
  for _, range in ipairs(ranges) do
    if range.isIpv4 == is_ipv4 and range.first <= digits and digits <= range.last then return true end
  end
  return false
end

-- One entry of a header such as X-Forwarded-For, without its brackets, port and zone; nil if it has no address.
function addresses.of_entry(entry)
  local bare = entry:match('^%[(.+)%]:?%d*$') or entry:match('^([%d.]+):%d+$') or entry
  local text = bare:lower():gsub('%%[%w_.-]+$', ''):gsub('^::ffff:(%d+%.)', '%1')
  return addresses.digits(text) and text
end

function addresses.with_port(address, port)
  return (address:find(':', 1, true) and '[' .. address .. ']' or address) .. ':' .. port
end

return addresses
