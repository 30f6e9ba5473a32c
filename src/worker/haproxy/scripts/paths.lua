-- The spellings of a path. A task gets the path as the client wrote it, and routes match it as an application may read it.

local paths = {}

local function character(digits)
  return string.char(tonumber(digits, 16))
end

local function escape(sign)
  return ('%%%02X'):format(sign:byte())
end

-- Decoded, and without empty segments and `.`.
function paths.tidy(path)
  if not path:find('[%%.]') and not path:find('//', 1, true) then return path end
  local decoded = path:gsub('%%(%x%x)', character)
  local segments = {}
  for segment in decoded:gmatch('[^/]+') do
    if segment ~= '.' then segments[#segments + 1] = segment end
  end
  return '/' .. table.concat(segments, '/') .. (segments[1] and decoded:sub(-1) == '/' and '/' or '')
end

-- Unicode has three more letters whose other case is in ASCII.
function paths.lower(path)
  if not path:find('[\128-\255]') then return path:lower() end
  return (path:lower():gsub('\u{212A}', 'k'):gsub('\u{130}', 'i'):gsub('\u{17F}', 's'))
end

function paths.has_dots(tidy)
  return tidy:find('..', 1, true) and (tidy .. '/'):find('[/\\]%.%.[/\\;]')
end

local function sign_at(path, at)
  local digits = path:match('^%%(%x%x)', at)
  if digits then return character(digits), at + 3 end
  return path:sub(at, at), at + 1
end

-- Skips one slash in any spelling: escaped, repeated, or with `.` segments.
local function after_slash(path, at)
  while true do
    local sign, after = sign_at(path, at)
    if sign == '.' then sign, after = sign_at(path, after) end
    if sign ~= '/' then return at end
    at = after
  end
end

local function after_letter(path, at)
  local _, after = sign_at(path, at)
  while true do
    local sign, further = sign_at(path, after)
    if not sign:find('[\128-\191]') then return after end
    after = further
  end
end

-- The path without `prefix`, with which its tidy form begins.
function paths.without(path, prefix)
  local at = #prefix + 1
  if path:sub(1, #prefix) ~= prefix then
    at = 1
    for sign in prefix:gmatch('.') do at = (sign == '/' and after_slash or after_letter)(path, at) end
  end
  local sign, after = sign_at(path, at)
  return '/' .. path:sub(sign == '/' and after or at)
end

-- Browsers send some of these signs as they are, and servers such as Tomcat refuse them. As in Traefik, brackets alone stay.
function paths.escaped(path)
  local escaped, count = path:gsub('["<>\\^`{|}\128-\255]', escape)
  return count > 0 and escaped:gsub('[][]', escape) or path
end

-- A path from a replacement, which may have signs that would end it.
function paths.valid(path)
  return (path:gsub('^/?', '/'):gsub('[?#]', escape))
end

function paths.query_escaped(text)
  return (text:gsub('[^%w_.~-]', escape))
end

return paths
