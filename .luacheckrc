-- For the scripts that run in HAProxy, which provides these globals.
std = "lua54"
read_globals = { "core", "act", "filter", "Regex" }
max_line_length = 140
