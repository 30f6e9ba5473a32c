-- Counts a body that has no length, for a route with a limit. Only a filter sees a body as it passes.

local Counter = { id = 'count', flags = filter.FLT_CFG_FL_HTX }
Counter.__index = Counter

function Counter.new()
  return setmetatable({}, Counter)
end

function Counter:http_headers(txn, message)
  if message:is_resp() then return end
  self.left = txn:get_var('txn.max_body')
  filter.register_data_filter(self, message.channel)
end

function Counter:http_payload(txn, message)
  self.left = self.left - #(message:body() or '')
  -- HAProxy would take a result, also nil, as the number of bytes to pass on.
  if self.left >= 0 then return end
  txn:unset_var('txn.edits')
  -- HAProxy would cut a body off, because the request is still arriving.
  txn:done({ status = 413 })
end

return Counter
