-- The steps that let a client in by its password, or by the word of an auth server.

local answers = require('answers')
local logs = require('logs')
local paths = require('paths')
local peers = require('peers')
local requests = require('requests')

local logins = {}

-- htpasswd has the same limit.
local MAX_PASSWORD = 255

-- By a user's stored hash, a digest of the password that has matched it. So a removed user or a new password finds nothing here.
local accepted = {}
-- the checks that are under way, by hash and digest
local checking = {}

-- The status of the check: 204 for a match.
local function check(request, step, user, password)
  local c = request.txn.c
  local answer = peers.exchange('checks.sock', '', '/' .. user.checker, {
    host = { 'checks' },
    client = { request.client },
    list = { step.anyUser.hash:sub(-40) },
    check = { c:hex(password):lower() .. ',' .. user.hash },
    authorization = { 'Basic ' .. c:base64('user:' .. password) },
    users = { 'user:' .. user.hash },
  })
  return answer and answer.status
end

local function status_of(request, step, user, password)
  local digest = request.txn.c:sha2(user.hash .. password)
  local key = user.hash .. digest
  -- A page asks for its files all at once. The wait is bounded, because a request whose client has left never ends its check.
  for _ = 1, 50 do
    if accepted[user.hash] == digest or not checking[key] then break end
    core.msleep(100)
  end
  if accepted[user.hash] == digest then return 204 end
  local mark <const> = {}
  checking[key] = mark
  local status = check(request, step, user, password)
  checking[key] = nil
  if status == 204 then accepted[user.hash] = digest end
  return status
end
setmetatable(checking, { __mode = 'v' })

function logins.basic(request, step)
  local f = request.txn.f
  local encoded = (f:req_fhdr('authorization', 1) or ''):match('^[Bb][Aa][Ss][Ii][Cc] +([%w+/]+=?=?)$')
  local name, password = (encoded and request.txn.c:b64dec(encoded) or ''):match('^([^:]*):([^%z]*)$')
  local user = name and step.users[name]
  -- An unknown user is checked against another user's hash, so that the timing does not reveal which names exist.
  local status = name and step.anyUser and #password <= MAX_PASSWORD
    and (user and status_of or check)(request, step, user or step.anyUser, password)
  if status == 429 or status == 503 and (user or step.anyUser).checker == 'bcrypt' then
    return answers.text(429, 'Too many passwords wait for their check.', { ['retry-after'] = { '10' } })
  end
  if status and status ~= 204 and status ~= 401 then return answers.failure(502, 'the password could not be checked') end
  if status ~= 204 or not user then
    return answers.text(401, 'Unauthorized', { ['www-authenticate'] = { 'Basic realm="' .. (step.realm or 'restricted') .. '"' } })
  end
  request.txn:set_var('txn.user', logs.escaped(name))
  if step.removes then requests.set(request, 'authorization') end
  if step.userHeader then requests.set(request, step.userHeader, name) end
end

local function admit(request, step, headers)
  for _, name in ipairs(step.copied) do
    local value = table.concat(headers[name] or {}, ',')
    requests.set(request, name, value ~= '' and value or nil)
  end
  for _, line in ipairs(step.cookies and headers['set-cookie'] or {}) do
    for _, name in ipairs(step.cookies) do
      if line:sub(1, #name + 1) == name .. '=' then answers.change(request, { name = 'set-cookie', value = line, adds = true }) end
    end
  end
end

-- An answer of 2xx lets the request go on; any other goes to the client.
function logins.ask_server(request, step)
  local all = peers.headers_of(request)
  local headers = step.sent and {} or all
  for _, name in ipairs(step.sent or {}) do headers[name] = all[name] end
  local uri = request.path .. request.query
  headers.host = { step.peer.origin:match('[^/]*$') }
  headers['x-forwarded-for'] = { request.client }
  -- The auth server must check the host by which this route was chosen.
  headers['x-forwarded-host'] = { request.host }
  headers['x-forwarded-proto'] = { request.scheme }
  headers['x-forwarded-method'] = { request.method }
  headers['x-forwarded-uri'] = { uri }
  local answer = peers.ask(request, step.peer, step.uri, headers)
  if not answer then return answers.failure(502, 'the auth server gave no answer') end
  if answer.status < 300 then return admit(request, step, answer.headers) end
  if answer.status == 401 and step.signIn then
    local url = paths.query_escaped(requests.url(request))
    return { status = 302, body = '', headers = { location = { (step.signIn:gsub('{url}', { ['{url}'] = url })) } } }
  end
  local location = answer.headers.location
  if step.resolvesLocation and location and (location[1] .. ' '):find('^/[^/]') then location[1] = step.peer.origin .. location[1] end
  if not answer.body then answer.body, answer.headers['content-encoding'] = '', nil end
  return answer
end

return logins
