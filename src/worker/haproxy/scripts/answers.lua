-- The proxy's own answers, and the changes that a route makes to the headers of any answer.

local logs = require('logs')

local answers = {}

-- A client could not read the body without these.
local FRAMING = { ['content-length'] = true, ['transfer-encoding'] = true, ['content-encoding'] = true }

-- `headers` has a list of values for each name.
function answers.text(status, text, headers)
  headers = headers or {}
  headers['content-type'] = { 'text/plain; charset=utf-8' }
  return { status = status, body = text .. '\n', headers = headers }
end

function answers.bad_request()
  return answers.text(400, 'Bad Request')
end

-- `cause` is for the line in the container's log.
function answers.failure(status, cause)
  local text = status == 503 and 'The service has no running task.' or 'The service gave no valid answer.'
  local answer = answers.text(status, text)
  answer.cause = cause
  return answer
end

-- 307 and 308 make the client keep the method and the body of its request.
function answers.redirect(location, is_permanent)
  return { status = is_permanent and 308 or 307, body = '', headers = { location = { location } } }
end

-- Notes a change for the answer. A header without a value is removed, and one with `adds` joins those of its name.
function answers.change(request, header)
  local edits = request.edits
  if not edits then
    edits = {}
    request.edits = edits
    request.txn:set_var('txn.edits', true)
  end
  edits[#edits + 1] = header
end

-- An earlier step wraps the later ones, so it has the last word.
function answers.edit(request)
  local http, edits = request.txn.http, request.edits or {}
  for at = #edits, 1, -1 do
    local edit = edits[at]
    if edit.adds then
      http:res_add_header(edit.name, edit.value)
    elseif edit.value then
      http:res_set_header(edit.name, edit.value)
    else
      http:res_del_header(edit.name)
    end
  end
end

-- HAProxy passes on the headers that a task names in Connection, although they concern only its connection to the proxy.
function answers.remove_hop_headers(txn)
  for _, line in pairs(txn.http:res_get_headers().connection) do
    for name in line:lower():gmatch('[^%s,]+') do
      if not FRAMING[name] then txn.http:res_del_header(name) end
    end
  end
  txn.http:res_del_header('connection')
end

-- Ends the action. HAProxy runs the rules for an answer at once, and would enter the running script again, so the changes are made here.
function answers.send(request, answer)
  local txn, headers, edits = request.txn, answer.headers, request.edits or {}
  for at = #edits, 1, -1 do
    local edit = edits[at]
    local values = edit.adds and headers[edit.name] or {}
    values[#values + 1] = edit.value
    headers[edit.name] = values
  end
  txn:unset_var('txn.edits')
  if answer.cause then
    local service = logs.service_in(txn:get_var('txn.route'))
    logs.warn(answer.status, request.method .. ' ' .. request.host .. request.uri, service, answer.cause)
  end
  txn:done(answer)
end

return answers
