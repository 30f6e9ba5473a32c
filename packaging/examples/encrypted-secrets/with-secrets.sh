#!/bin/bash
# Runs a command with the secrets of the project in this folder: docs/guides/encrypted-secrets.md
#   with-secrets COMMAND...
# Each file secrets/NAME.age, and each key NAME of secrets.sops.yaml, is the file $SECRETS/NAME while the command runs. Files in memory
# keep the values out of arguments, and out of the environment that ssh, builds and credential helpers inherit.
set -euo pipefail
shopt -s nullglob

# As with env and timeout, 125 says that the command has not run.
refuse() {
  echo "with-secrets: $1" >&2
  exit 125
}

[ $# != 0 ] || refuse "name a command"
export SOPS_AGE_KEY_FILE=${SOPS_AGE_KEY_FILE:-${XDG_CONFIG_HOME:-$HOME/.config}/sops/age/keys.txt}

# systemd empties a unit's folder even after SIGKILL.
memory=${RUNTIME_DIRECTORY:-/dev/shm}
[ "$(stat -f -c %T "$memory")" = tmpfs ] || refuse "$memory is not in memory"
SECRETS=$(mktemp -d -p "$memory" secrets.XXXXXXXX) || refuse "$memory takes no folder"
export SECRETS
trap 'rm -rf "$SECRETS"' EXIT

for file in secrets/*.age; do
  age --decrypt -i "$SOPS_AGE_KEY_FILE" "$file" >"$SECRETS/$(basename "$file" .age)" || refuse "$file cannot be decrypted"
done

if [ -e secrets.sops.yaml ]; then
  # YAML reads 0123 as the number 83, so only text is safe.
  text='^"?([[:alnum:]_.-]+)"?: (ENC\[.*,type:str\]|"")(\s.*)?$'
  other=$(sed -E "/$text/d; /^([ #]|sops:|\$)/d; s/:.*//" secrets.sops.yaml | xargs)
  [ -z "$other" ] || refuse "secrets.sops.yaml has no plain NAME: 'VALUE' for: $other. Type each value again, in quotes"
  mapfile -t names < <(sed -nE "s/$text/\1/p" secrets.sops.yaml)
  for name in "${names[@]}"; do
    [ ! -e "$SECRETS/$name" ] || refuse "$name is both in secrets/ and in secrets.sops.yaml"
    sops --decrypt --extract "[\"$name\"]" secrets.sops.yaml >"$SECRETS/$name" || refuse "secrets.sops.yaml cannot be decrypted"
  done
fi

[ -n "$(ls -A "$SECRETS")" ] || echo "with-secrets: $PWD has neither secrets/*.age nor secrets.sops.yaml" >&2
"$@"
