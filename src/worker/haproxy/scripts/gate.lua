-- The gate (config-gate.ts): holds what is meant for a task until the configuration has verified the task's certificate.

local addresses = require('addresses')
local certificates = require('certificates')

local gate = {}

local RECHECK_MS = 1

local Holder = { id = 'hold' }
Holder.__index = Holder
gate.Holder = Holder

function Holder.new()
  return setmetatable({}, Holder)
end

function Holder:start_analyze(txn, channel)
  if channel:is_resp() then return end
  filter.register_data_filter(self, channel)
  txn:set_var('txn.held', true)
end

-- Returns how many bytes may pass. After an error here, HAProxy would pass all, so this does nothing that could fail.
function Holder:tcp_payload(txn, channel)
  if txn:get_var('txn.verified') then return filter.unregister_data_filter(self, channel) end
  filter.wake_time(RECHECK_MS)
  return 0
end

-- TLS forbids an address as the server's name.
function gate.expects_address(txn)
  return addresses.digits(txn:get_var('txn.name') or '') ~= nil
end

function gate.is_certified(txn)
  return certificates.certifies(txn.f:ssl_s_der(), txn:get_var('txn.name'), os.date('!%Y%m%d%H%M%SZ'))
end

return gate
