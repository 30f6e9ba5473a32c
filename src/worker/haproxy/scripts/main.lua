-- What the configuration (config.ts) calls. Each of HAProxy's threads has its own copy of these modules.

local answers = require('answers')
local forward = require('forward')
local gate = require('gate')
local logs = require('logs')
local requests = require('requests')
local routes = require('routes')
local shortcuts = require('shortcuts')
local steps = require('steps')
local tasks = require('tasks')

collectgarbage('generational')

-- HAProxy counts the instructions of a script to interrupt a long one, which halves its speed. None of these runs for long.
local stop_counting = debug.sethook

local function report(message)
  io.stderr:write('[ALERT] a request has failed: ', tostring(message), '\n')
end

-- An action gets the request's state, and returns an answer if it has one.
local function action(name, phase, state_of, run)
  core.register_action(name, { phase }, function(txn)
    stop_counting()
    local request = state_of(txn)
    request.txn = txn
    local has_run, answer = xpcall(run, report, request)
    if has_run and answer and request.pages then has_run, answer = xpcall(steps.with_page, report, request, answer) end
    if not has_run then answer = answers.text(500, 'Internal Server Error') end
    if answer then answers.send(request, answer) end
  end)
end

local function new_state(txn)
  local request = requests.new()
  txn:set_priv(request)
  return request
end

local function known_state(txn)
  if not txn:get_priv() then txn:set_priv(shortcuts.state(txn)) end
  return txn:get_priv()
end

action('route', 'http-req', new_state, function(request)
  request.frame = routes.frame()
  local answer = requests.read(request) or routes.find(request) or steps.run(request, 1)
  if request.address then shortcuts.add(request) end
  return answer
end)
action('resume', 'http-req', known_state, steps.resume)
action('replace', 'http-res', known_state, steps.replace)
action('edit', 'http-after-res', known_state, forward.edit)
action('relay', 'http-req', new_state, function(request)
  request.frame = routes.frame()
  return forward.relay(request)
end)

core.register_action('remove_hop_headers', { 'http-res' }, answers.remove_hop_headers)
core.register_action('knocked', { 'tcp-res' }, tasks.knocked)

core.register_fetches('judge', function(txn)
  forward.judge(txn, known_state(txn))
  return 'any'
end)

core.register_fetches('order', function(txn)
  return forward.order(txn, known_state(txn))
end)

core.register_converters('warn', logs.warn_of_ending)

core.register_fetches('expects_address', gate.expects_address)
core.register_fetches('is_certified', gate.is_certified)
core.register_converters('warn_of_gate', logs.warn_of_gate)
core.register_filter('hold', gate.Holder, function(class)
  return class
end)

core.register_filter('count', require('body-filter'), function(class)
  return class
end)
