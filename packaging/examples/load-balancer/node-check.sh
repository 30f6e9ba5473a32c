#!/bin/sh
# Answers one health check of a load balancer: 200 if this node gets $CHECK_URL from its own published port, and otherwise 503.
# docs/guides/load-balancer.md explains it.

# A request that is left unread would make the kernel reset the connection.
sed -n '/^\r\?$/q'

# A redirect fails, because the proxy sends it without asking a task.
if reason=$(curl -fsSk -L --max-redirs 0 -m 2 -o /dev/null -A node-check --noproxy '*' --connect-to ::127.0.0.1: --url "$CHECK_URL" 2>&1); then
  printf 'HTTP/1.0 200 OK\r\n\r\nok\n'
else
  printf 'HTTP/1.0 503 Service Unavailable\r\n\r\n%s\n' "$reason"
fi
