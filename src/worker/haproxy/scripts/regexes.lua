-- Runs the expressions that pcre.ts has written. One that takes too many steps raises an error, so the request passes no guard.

local regexes = {}

-- A request may meet a thousand expressions, which together could take longer than HAProxy lets a thread work.
local MATCHES_IN_A_ROW = 16
local match_count = 0

local function groups(regex, pattern, text)
  match_count = match_count + 1
  if match_count % MATCHES_IN_A_ROW == 0 then core.yield() end
  regex.compiled = regex.compiled or {}
  if not regex.compiled[pattern] then
    local is_valid, compiled = Regex.new(pattern, true)
    regex.compiled[pattern] = is_valid and compiled or error(compiled)
  end
  local has_ended, found = regex.compiled[pattern]:match(text)
  return has_ended and found or error('a regular expression takes too many steps')
end

-- The first match and the text before it; nil if there is none.
function regexes.find(regex, text)
  local found = groups(regex, regex.first, text)
  return found[3], found[2]
end

-- Replaces all matches, as Go does. `step.to` may have $1 to $9. Returns nil if there is no match.
function regexes.replace(step, text)
  local parts, regex, rest, follows_match = {}, step.regex, text, false
  while true do
    -- `step.later` needs the sign before the rest too.
    local searched = text:sub(-#rest - 1)
    local match, before = regexes.find(regex, searched)
    if not match then break end
    -- Go ignores an empty match right after another one.
    if not (follows_match and match == '' and before == '') then
      local values = {}
      for group, pattern in pairs(regex.groups or {}) do values['$' .. group] = groups(regex, pattern, searched)[4] or '' end
      parts[#parts + 1] = before .. step.to:gsub('%$%d', values)
    end
    regex, rest, follows_match = step.later, rest:sub(#before + #match + 1), match ~= ''
    if rest == '' then break end
    if match == '' then parts[#parts + 1], rest = rest:sub(1, 1), rest:sub(2) end
    if #parts > 1000 then error('a regular expression has too many matches') end
  end
  return parts[1] and table.concat(parts) .. rest
end

return regexes
