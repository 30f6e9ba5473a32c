-- What only a filter can do: count a body without a length, and change an answer's headers after the compression has.

local Body = { id = 'body', flags = filter.FLT_CFG_FL_HTX }
Body.__index = Body

function Body.new()
  return setmetatable({}, Body)
end

function Body:http_headers(txn, message)
  if message:is_resp() then
    if txn:get_var('txn.encoding') or not txn.f:res_fhdr('content-encoding') then return end
    -- The compression has made the tag a weak one, which the task would not recognise in If-Match. Ranges count the plain bytes.
    local tag = txn:get_var('txn.etag')
    if tag then message:set_header('etag', tag) end
    message:del_header('accept-ranges')
    return
  end
  self.left = txn:get_var('txn.max_body')
  if self.left then filter.register_data_filter(self, message.channel) end
end

function Body:http_payload(txn, message)
  self.left = self.left - message:input()
  if self.left >= 0 then return nil end
  txn:unset_var('txn.edits')
  txn:done({ status = 413, body = 'Content Too Large\n', headers = { ['content-type'] = { 'text/plain; charset=utf-8' } } })
end

return Body
