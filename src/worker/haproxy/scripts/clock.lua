-- A time in milliseconds that never jumps.

return function()
  local now = core.now()
  return now.sec * 1000 + now.usec / 1000
end
