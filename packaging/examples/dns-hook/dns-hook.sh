#!/bin/bash
# Sets the TXT records of ACME's DNS challenge, with nsupdate or a provider of acme.sh: docs/guides/wildcards.md
#   dns-hook present|cleanup RECORD. VALUE
set -euo pipefail

fail() {
  echo "dns-hook: $1" >&2
  exit 1
}

case $#:${1-} in
3:present) nsupdate_verb=add acme_sh_verb=add ;;
3:cleanup) nsupdate_verb=delete acme_sh_verb=rm ;;
*) fail "usage: dns-hook present|cleanup RECORD. VALUE" ;;
esac
action=$1 record=${2%.}. value=$3

settings=/etc/dns-hook/settings
set -a
# shellcheck disable=SC1090
. $settings
set +a
[[ ${WAIT_SECONDS:=180} =~ ^[0-9]+$ ]] || fail "WAIT_SECONDS must be a number of seconds"
command -v dig >/dev/null || fail "dig is missing: install bind9-dnsutils"

resolve() { dig ${RESOLVER:+"@$RESOLVER"} "$@"; }

# The owner of the SOA record is compared, because a wildcard CNAME can lead into another zone.
find_zone() {
  local answer
  for zone in $(awk -F. '{ while (NF > 2) { print; sub(/^[^.]*\./, "") } }' <<<"${record,,}"); do
    answer=$(resolve +noall +answer SOA "$zone") || fail "the resolver does not answer"
    if awk -v zone="$zone" 'tolower($1) == zone && $4 == "SOA" { found = 1 } END { exit !found }' <<<"$answer"; then return; fi
  done
  fail "no zone has $record"
}

# Only this value is added or deleted, because another ACME client may use the same record at the same time.
with_nsupdate() {
  nsupdate -k "${KEY:?}" <<END || fail "${SERVER-} has not changed the zone $zone: check the key and the zone's update-policy"
server ${SERVER:?}
zone $zone
update $nsupdate_verb $record 60 TXT "$value"
send
END
}

# acme.sh runs its arguments as a command. Its working folder stays, because some providers save a key there that they have made. It also
# loads saved logins from there, so the settings are read again after that, by the same shell as here.
with_acme_sh() {
  export LE_WORKING_DIR=/var/lib/dns-hook
  install -d -m 700 $LE_WORKING_DIR
  # shellcheck disable=SC2016 # acme.sh expands them
  DOMAIN_CONF=$LE_WORKING_DIR/${record}conf SETTINGS=$settings VERB=$acme_sh_verb RECORD=${record%.} VALUE=$value \
    bash "${ACME_SH:?}/acme.sh" eval \
    '_initpath; . "$SETTINGS"; . "$ACME_SH/dnsapi/$PROVIDER.sh" && "${PROVIDER}_$VERB" "$RECORD" "$VALUE"' >&2
}

# dig would look up the server's name with the host's resolver, where an inner zone may hide it.
ask_name_server() {
  local address addresses=$1
  [ -z "${RESOLVER-}" ] || addresses=$(resolve +short "$1" A "$1" AAAA | grep -E '^[0-9a-f.:]*[0-9a-f]$')
  for address in $addresses; do
    if dig +short +norecurse +time=3 +tries=1 TXT "$record" "@$address" 2>&1; then return; fi
  done
  return 1
}

# The ACME server may ask any name server of the zone. One that stays silent cannot give it a wrong answer.
await_name_servers() {
  local servers server answer behind silent end=$((SECONDS + 10#$WAIT_SECONDS))
  servers=$(resolve +short NS "$zone") || fail "the resolver does not answer"
  while :; do
    behind='' silent=''
    for server in $servers; do
      if ! answer=$(ask_name_server "$server"); then
        silent+=" $server"
      elif [[ $answer != *"\"$value\""* ]]; then
        behind+=" $server"
      fi
    done
    if [ -z "$behind$silent" ] || [ $SECONDS -ge $end ]; then break; fi
    sleep 2
  done
  [ -z "$behind" ] ||
    fail "$record has not reached:$behind (if they serve an inner zone, set RESOLVER in $settings; if the record is a CNAME, remove that)"
  [ -z "$silent" ] || echo "dns-hook: these name servers do not answer:$silent" >&2
}

find_zone
# Some providers rewrite the whole zone, so two changes at once would lose one.
{
  flock 9
  if [ -n "${PROVIDER-}" ]; then with_acme_sh; else with_nsupdate; fi
} 9<$settings
[ "$action" = cleanup ] || await_name_servers
