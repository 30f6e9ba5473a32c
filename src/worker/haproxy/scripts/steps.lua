-- Runs the steps of a route (step-data.ts), and then forwards the request. A step returns an answer if it ends the request.

local addresses = require('addresses')
local answers = require('answers')
local forward = require('forward')
local limits = require('limits')
local logins = require('logins')
local paths = require('paths')
local peers = require('peers')
local regexes = require('regexes')
local requests = require('requests')
local routes = require('routes')

local steps = {}

local function contains(list, item)
  for _, one in ipairs(list) do
    if one == item then return true end
  end
end

local function set_path(request, path)
  if path:find('[.%%]') and paths.has_dots(paths.tidy(path)) then return answers.bad_request() end
  request.path, request.lower = path, nil
  request.txn.http:req_set_path(path)
end

local function allowed_origin(step, origin)
  if contains(step.origins, '*') then return '*' end
  if not origin or contains(step.origins, origin) then return origin end
  for _, regex in ipairs(step.originRegexes) do
    if regexes.find(regex, origin) then return origin end
  end
end

local function cors(request, step)
  local f, has = request.txn.f, request.names.has
  local function change(name, value)
    if value and value ~= '' then answers.change(request, { name = 'access-control-' .. name, value = value }) end
  end
  change('allow-origin', allowed_origin(step, f:req_fhdr('origin', 1)))
  change('allow-credentials', step.credentials and 'true')
  if request.method == 'OPTIONS' and has.origin and has['access-control-request-method'] then
    change('allow-headers', table.concat(step.headers, ','))
    change('allow-methods', table.concat(step.methods, ','))
    change('max-age', tostring(step.maxAgeSeconds))
    return { status = 200, body = '', headers = {} }
  end
  change('expose-headers', table.concat(step.exposed, ','))
  if step.varies then answers.change(request, { name = 'vary', value = 'Origin', adds = true }) end
end

local function redirect(request, scheme, host, is_permanent)
  return answers.redirect(scheme .. '://' .. (host or routes.bare_host(request)) .. request.path .. request.query, is_permanent)
end

local KINDS = {
  ['basic-auth'] = logins.basic,
  ['forward-auth'] = logins.ask_server,
  cors = cors,

  allow = function(request, step)
    if not addresses.within(requests.client_digits(request), step.ranges) then return answers.text(step.status or 403, 'Forbidden') end
  end,

  ['allow-hosts'] = function(request, step)
    if not contains(step.hosts, request.host) then return answers.text(500, 'Bad Host') end
  end,

  headers = function(request, step)
    for _, header in ipairs(step.request) do
      if header.name == 'host' then request.task_host = header.value else requests.set(request, header.name, header.value) end
    end
    for at = #step.response, 1, -1 do answers.change(request, step.response[at]) end
  end,

  cookie = function(request, step)
    request.cookie_attributes = step.attributes
  end,

  ['error-pages'] = function(request, step)
    local url = paths.query_escaped(requests.url(request))
    request.pages = { step = step, url = url, headers = peers.headers_of(request), edits = #(request.edits or {}), outer = request.pages }
    request.txn:set_var('txn.pages', true)
  end,

  ['max-body'] = function(request, step)
    local txn = request.txn
    if request.names.has['content-length'] then
      return txn:get_var('txn.size') > step.sizeBytes and answers.text(413, 'Content Too Large') or nil
    end
    request.counts_body = math.min(step.sizeBytes, request.counts_body or math.maxinteger)
    txn:set_var('txn.max_body', request.counts_body)
  end,

  ['strip-prefix'] = function(request, step)
    local lower = request.lower or paths.lower(paths.tidy(request.path))
    for _, prefix in ipairs(step.prefixes) do
      if lower:sub(1, #prefix) == prefix:lower() then
        request.txn.http:req_add_header('x-forwarded-prefix', prefix)
        return set_path(request, paths.without(request.path, prefix))
      end
    end
  end,

  ['strip-regex'] = function(request, step)
    for _, regex in ipairs(step.regexes) do
      local prefix = regexes.find(regex, request.path)
      if prefix then
        requests.set(request, 'x-forwarded-prefix', prefix)
        return set_path(request, paths.valid(request.path:sub(#prefix + 1)))
      end
    end
  end,

  ['add-prefix'] = function(request, step)
    return set_path(request, step.prefix .. request.path)
  end,

  ['replace-path'] = function(request, step)
    local path = regexes.replace(step, request.path)
    if not path then return nil end
    requests.set(request, 'x-replaced-path', request.path)
    return set_path(request, paths.valid(path))
  end,

  ['to-https'] = function(request)
    return redirect(request, 'https', nil, true)
  end,

  -- Behind a CDN or load balancer, a request on an http route may already have the target scheme.
  redirect = function(request, step)
    if step.host == '' and step.scheme == request.scheme then return nil end
    return redirect(request, step.scheme, step.host ~= '' and step.host or nil, step.permanent)
  end,

  ['redirect-regex'] = function(request, step)
    local url = requests.url(request)
    local location = regexes.replace(step, url)
    if location and location ~= url then return answers.redirect(location, step.permanent) end
  end,

  unavailable = function(_, step)
    return { status = 503, body = step.html, headers = { ['content-type'] = { 'text/html; charset=utf-8' } } }
  end,
}

function steps.run(request, first)
  local all = request.rule.steps
  for at = first, #all do
    local step = all[at]
    if step.kind == 'limits' then
      request.paused_at = at
      return limits.name(request, step)
    end
    local answer = KINDS[step.kind](request, step)
    if answer then return answer end
  end
  return forward.start(request)
end

function steps.resume(request)
  return limits.enforce(request, request.rule.steps[request.paused_at]) or steps.run(request, request.paused_at + 1)
end

-- The answer after the route's error pages have seen it. If a page cannot be had, the answer stays.
function steps.with_page(request, answer)
  local pages = request.pages
  while pages do
    local status = pages.step.statuses[tostring(answer.status)]
    local values = { ['{status}'] = status, ['{originalStatus}'] = answer.status, ['{url}'] = pages.url }
    local page = status and peers.ask(request, pages.step.peer, pages.step.uri:gsub('%b{}', values), pages.headers)
    if page and page.body and not page.is_from_relay then
      answer = { status = status, body = page.body, headers = page.headers, cause = answer.cause }
      request.edits = request.edits and table.move(request.edits, 1, pages.edits, 1, {})
    end
    pages = pages.outer
  end
  return answer.body and answer or nil
end

-- Stands for the task's answer, which has no body here, so that it is sent only if a page replaces it.
function steps.replace(request)
  return { status = request.txn.f:status() }
end

return steps
