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

# The owner of the SOA record is compared, because a wildcard CNAME can lead into another zone.
find_zone() {
  local answer
  for zone in $(awk -F. '{ while (NF > 2) { print; sub(/^[^.]*\./, "") } }' <<<"${record,,}"); do
    answer=$(dig +noall +answer SOA "$zone") || fail "the resolver does not answer"
    if awk -v zone="$zone" 'tolower($1) == zone && $4 == "SOA" { found = 1 } END { exit !found }' <<<"$answer"; then return; fi
  done
  fail "no zone has $record"
}

# Only this value is added or deleted, because example.com and *.example.com use the same record at the same time.
with_nsupdate() {
  nsupdate -k "${KEY:?}" <<END || fail "${SERVER-} has not changed the zone $zone: check the key and the zone's update-policy"
server ${SERVER:?}
zone $zone
update $nsupdate_verb $record 60 TXT "$value"
send
END
}

# acme.sh runs its arguments as a command. It saves the provider's login in its working folder, so it gets one that does not stay.
with_acme_sh() {
  LE_WORKING_DIR=$(mktemp -d -p /run dns-hook.XXXXXXXX)
  trap 'rm -rf "$LE_WORKING_DIR"' EXIT
  export LE_WORKING_DIR DOMAIN_CONF=$LE_WORKING_DIR/domain.conf
  # shellcheck disable=SC2016 # acme.sh expands them
  VERB=$acme_sh_verb RECORD=${record%.} VALUE=$value "${ACME_SH:?}/acme.sh" eval \
    '_initpath; . "$ACME_SH/dnsapi/$PROVIDER.sh" && "${PROVIDER}_$VERB" "$RECORD" "$VALUE"' >&2
}

# The ACME server may ask any name server of the zone. One that stays silent cannot give it a wrong answer.
await_name_servers() {
  local servers server answer behind silent end=$((SECONDS + 10#$WAIT_SECONDS))
  servers=$(dig +short NS "$zone") || fail "the resolver does not answer"
  while :; do
    behind='' silent=''
    for server in $servers; do
      if ! answer=$(dig +short +norecurse +time=3 +tries=1 TXT "$record" "@$server" 2>&1); then
        silent+=" $server"
      elif [[ $answer != *"\"$value\""* ]]; then
        behind+=" $server"
      fi
    done
    if [ -z "$behind$silent" ] || [ $SECONDS -ge $end ]; then break; fi
    sleep 2
  done
  [ -z "$behind" ] || fail "$record has not reached:$behind (if it is a CNAME, remove that)"
  [ -z "$silent" ] || echo "dns-hook: these name servers do not answer:$silent" >&2
}

find_zone
# Some providers rewrite the whole zone, so two changes at once would lose one.
{
  flock 9
  if [ -n "${PROVIDER-}" ]; then with_acme_sh; else with_nsupdate; fi
} 9<$settings
[ "$action" = cleanup ] || await_name_servers
