-- Reads the dates and names of a certificate (RFC 5280, section 4.1). Whether it is trusted is decided before, and not here.

local addresses = require('addresses')

local certificates = {}

local UTC_TIME, VERSION, EXTENSIONS, DNS_NAME, IP_ADDRESS = 0x17, 0xa0, 0xa3, 0x82, 0x87
local SUBJECT_ALT_NAME = '\x55\x1d\x11'

-- The values that follow each other in a text of DER, each with its `tag` and `body`. Raises an error if one is cut off.
local function values_in(der)
  local values, at = {}, 1
  while at <= #der do
    local tag, length, body
    tag, length, at = ('BB'):unpack(der, at)
    if length > 127 then length, at = ('>I' .. length - 128):unpack(der, at) end
    body, at = ('c' .. length):unpack(der, at)
    values[#values + 1] = { tag = tag, body = body }
  end
  return values
end

local function in_first(der)
  return values_in(values_in(der)[1].body)
end

local function time_of(value)
  if value.tag ~= UTC_TIME then return value.body end
  return (value.body < '50' and '20' or '19') .. value.body
end

local function alternative_names(fields)
  if fields[#fields].tag ~= EXTENSIONS then return {} end
  for _, extension in ipairs(in_first(fields[#fields].body)) do
    local parts = values_in(extension.body)
    if parts[1].body == SUBJECT_ALT_NAME then return in_first(parts[#parts].body) end
  end
  return {}
end

local function digits_of(bytes)
  if #bytes == 4 then return addresses.digits(table.concat({ bytes:byte(1, 4) }, '.')) end
  return ('%02x'):rep(#bytes):format(bytes:byte(1, -1))
end

-- As in Go: an address counts only as an address, and `*` stands for the whole first part of a name.
local function matches(entry, name)
  local digits = addresses.digits(name)
  if digits then return entry.tag == IP_ADDRESS and digits_of(entry.body) == digits end
  local listed = entry.tag == DNS_NAME and entry.body:lower()
  return listed == name or listed == name:gsub('^[^.]+%.', '*.')
end

-- Whether the certificate is for this name or address, and valid at `now`, which is written as 20270109204841Z.
function certificates.certifies(der, name, now)
  local fields = values_in(in_first(der)[1].body)
  local validity = values_in(fields[fields[1].tag == VERSION and 5 or 4].body)
  if now < time_of(validity[1]) or now > time_of(validity[2]) then return false end
  for _, entry in ipairs(alternative_names(fields)) do
    if matches(entry, name:lower()) then return true end
  end
  return false
end

return certificates
