-- Finds the route of a request in the table that the worker writes (site-table.ts).

local addresses = require('addresses')
local answers = require('answers')
local paths = require('paths')
local regexes = require('regexes')
local requests = require('requests')

local routes = {}

local TABLE = '/run/swarmctl-table/'
local EVERY_HOST = '+'
local MAX_KEPT_HOSTS = 10000

local changes = assert(io.open(TABLE .. 'changes'))
local frame
-- by their file's name; false if there is no such file
local sites, site_count

local function read(path)
  local file, message, code = io.open(TABLE .. 'routes/' .. path)
  -- Any other error must not let a request fall through to a route that was not meant for it.
  local NO_SUCH_FILE = 2
  if not file then return code ~= NO_SUCH_FILE and error(message) end
  local text = file:read('a')
  file:close()
  return assert(load(text, path, 't', {}))()
end

-- What belongs to no site. Call this first for each request.
function routes.frame()
  if changes:read('a') ~= '' then frame = nil end
  if not frame then frame, sites, site_count = read('frame'), {}, 0 end
  return frame
end

local function site_of(key)
  local site = sites[key]
  if site ~= nil then return site end
  if site_count >= MAX_KEPT_HOSTS then sites, site_count = {}, 0 end
  site = read('sites/' .. key)
  sites[key], site_count = site, site_count + 1
  return site
end

-- The host in lower case, without port and final dot; nil unless it is a name. Nothing else of a request becomes part of a file's path.
local function name_of(host)
  if sites[host] and host:byte() ~= EVERY_HOST:byte() then return host end
  local name = #host < 262 and host:lower():gsub(':%d*$', ''):gsub('%.$', '') or ''
  return #name <= 253 and name:find('^[%w_-][%w_.-]*$') and not (name .. '.'):find('..', 1, true) and name or nil
end

function routes.bare_host(request)
  return request.host:match('^(.*):%d*$') or request.host
end

local function tidy_path(request)
  request.tidy = request.tidy or paths.tidy(request.path)
  return request.tidy
end

local passes_all

local SUBJECTS = {
  host = routes.bare_host,
  path = tidy_path,
  uri = function(request) return request.uri end,
  query = function(request) return request.query:sub(2) end,
}

local function passes(request, test)
  local kind = test.kind
  if kind == 'method' then return test.names[request.method] end
  if kind == 'client' then return addresses.within(requests.client_digits(request), test.ranges) end
  if kind == 'header' then
    for _, value in ipairs(requests.values(request, test.name)) do
      if regexes.find(test.regex, value) then return true end
    end
    return false
  end
  if kind ~= 'none' then return regexes.find(test.regex, SUBJECTS[kind](request)) end
  for _, all in ipairs(test.of) do
    if passes_all(request, all) then return false end
  end
  return true
end

function passes_all(request, tests)
  for _, test in ipairs(tests) do
    if not passes(request, test) then return false end
  end
  return true
end

-- 'take', 'skip' or 'refuse'
local function verdict(request, rule)
  local wanted = rule.path
  if wanted ~= '' then
    request.lower = request.lower or paths.lower(tidy_path(request))
    local path, match = request.lower, rule.match
    local is_below = match ~= 'exact' and path:sub(1, #wanted) == wanted and (match == 'prefix' or path:byte(#wanted + 1) == 47)
    if not is_below and path ~= wanted then return 'skip' end
  end
  if not rule.readings then return 'take' end
  request.has_met_conditions = true
  local count = 0
  for _, tests in ipairs(rule.readings) do
    if passes_all(request, tests) then count = count + 1 end
  end
  return count == 0 and 'skip' or count == #rule.readings and 'take' or rule.ifOnlyOne
end

-- Returns true if the site decides, and an answer if it refuses the request.
local function try(request, key, scheme)
  local site = key and site_of(key)
  if not site then return false end
  local served = site[scheme]
  if served.refusesDots and paths.has_dots(tidy_path(request)) then return true, answers.bad_request() end
  for _, rule in ipairs(served.rules) do
    local result = verdict(request, rule)
    if result == 'refuse' then return true, answers.bad_request() end
    if result == 'take' then
      request.rule = rule
      if rule.backend then request.txn:set_var('txn.route', rule.backend.logged) end
      return true
    end
  end
  return false
end

local function wildcard_of(name)
  return name and name:find('.', 1, true) and name:gsub('^[^.]*', '+') or nil
end

local function try_hosts(request, scheme)
  local decides, answer = try(request, request.name, scheme)
  if not decides then decides, answer = try(request, wildcard_of(request.name), scheme) end
  if not decides then decides, answer = try(request, EVERY_HOST, scheme) end
  return decides, answer
end

-- All rules that a request with this scheme and host could meet.
function routes.rules_for(request)
  local all = {}
  for _, key in pairs({ request.name, wildcard_of(request.name), EVERY_HOST }) do
    local rules = site_of(key) and site_of(key)[request.scheme].rules or {}
    table.move(rules, 1, #rules, #all + 1, all)
  end
  return all
end

-- Answers an HTTP-01 challenge (RFC 8555 §8.3) with any token. That is safe, since only the owner of the account's key can use the answer.
local function challenge(request)
  local thumbprint = request.frame.thumbprint
  local token = thumbprint and request.path:match('^/%.well%-known/acme%-challenge/([%w_-]+)$')
  return token and { status = 200, body = token .. '.' .. thumbprint, headers = { ['content-type'] = { 'text/plain; charset=utf-8' } } }
end

-- Sets `request.rule`, or returns an answer.
function routes.find(request)
  request.name = name_of(request.host)
  local proof = challenge(request)
  local own = proof and request.name and site_of(request.name)
  if own and own.answersChallenges and (not request.is_secure or request.frame.answersChallengesOnHttps) then return proof end
  local decides, answer = try_hosts(request, request.scheme)
  -- A service needs no certificate here if the CDN or load balancer has one.
  if not decides and not request.is_secure and request.scheme == 'https' then decides, answer = try_hosts(request, 'http') end
  if decides then return answer end
  -- The ACME server may ask for a new host before this proxy has its site.
  return not request.is_secure and proof or answers.text(404, 'No service has this route.')
end

return routes
