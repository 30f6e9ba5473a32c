-- What the script adds to the access log, and the line in the container's log for each failure.

local logs = {}

local function escape(sign)
  return ('\\u%04x'):format(sign:byte())
end

function logs.escaped(text)
  return (text:gsub('[%c"\\]', escape))
end

-- `request` has the method, host and URI.
function logs.warn(status, request, service, cause)
  io.stderr:write(('[WARNING] %s %s %s: %s\n'):format(status, logs.escaped(request:sub(1, 512)), service, cause))
end

function logs.service_in(logged)
  return logged:match('"service":"(.*)"') or ''
end

-- For WARN in config-backends.ts.
function logs.warn_of_ending(text)
  local status, cause, logged, fields = text:match('^(%d+) (.-)|(.-)|(.*)')
  local method, host, uri = fields:match('^"method":"(.-)","host":"(.-)","uri":"(.-)","proto"')
  logs.warn(status, method and (method .. ' ' .. host .. uri):gsub('\\/', '/') or fields, logs.service_in(logged), cause)
  return ''
end

-- For config-gate.ts. The request's own line can tell only that it got no answer.
function logs.warn_of_gate(text)
  local address, name = logs.escaped(text):match('^(.-)|(.*)')
  io.stderr:write(('[WARNING] no connection to %s, or its certificate is invalid for %s\n'):format(address, name))
  return ''
end

return logs
