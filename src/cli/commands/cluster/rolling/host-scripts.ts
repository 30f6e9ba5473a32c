// What a rollout runs on a host. A change runs as a unit of systemd, so that it ends, or is undone, without the client.
//
// A build is known by the hash of its swarmd, because two builds with uncommitted changes may have the same version.

import { TIMES } from '../../../../api/times.ts'
import { shellWord } from '../hosts/host-shell.ts'
import { HOST_SWARMCTL } from '../hosts/ssh-shell.ts'
import { installScript } from '../package/install-package.ts'
import { BACKUP_FOLDER } from './first-backup.ts'
import type { HostState } from './next-step.ts'

/** A package on the host, and the hash of its swarmd. */
export interface Build {
  readonly path: string
  readonly hash: string
}

const UNIT = 'swarmctl-upgrade'
/** A new swarmd gets half of the time of a planned stop, so that the old one can be back before the node's tasks are replaced. */
const START_SECONDS = { new: TIMES.plannedStopMs / 2_000, old: 90 }
const CRASHES = 'the new swarmd does not start'
const TOO_SLOW = `${CRASHES} within ${START_SECONDS.new} s`
const STEADY_SECONDS = 3
const HANDOVER_SECONDS = 60

/** The first line of swarmd.mjs names the host's Node.js. The second has the package's version; without one, that is 0. */
const COMMON = `hash_of() { tail -n +2 | sha256sum | cut -c-32; }
order_of() { sed -n '2s/.*"packageVersion":"\\([^"]*\\)".*/\\1/p' | grep . || echo 0; }
program() { cat "$(command -v swarmd)" 2>/dev/null || :; }
membership() { timeout 10 ${HOST_SWARMCTL} info --format '{{.Swarm.LocalNodeState}}' 2>/dev/null || :; }`

/**
 * Packs the installed files again, because nobody keeps the file of a package that was installed by hand. /etc is left out: dpkg would
 * take the user's settings for the package's, and replace them at the next upgrade.
 */
const KEEP_INSTALLED = `pack_files() { grep -v -e '^/etc/default' -e '^/etc/needrestart' -e '^/\\.\\?$' | while read -r path; do [ -d "$path" ] || [ ! -e "$path" ] || echo ".$path"; done | tar -C / -cf - -T -; }
name=$(program | hash_of)
if dpkg-query -S "$(command -v swarmd)" >/dev/null 2>&1; then
  name=$name.deb
  rm -rf "$dir/tree"
  mkdir -p "$dir/tree/DEBIAN"
  dpkg-query -L swarmctl | grep ^/ | pack_files | tar -C "$dir/tree" -xf -
  dpkg-query -s swarmctl | awk '/^[^ ]/ { skip = /^(Status|Conffiles|Config-Version):/ } !skip' >"$dir/tree/DEBIAN/control"
  for script in preinst postinst prerm postrm; do
    [ ! -f /var/lib/dpkg/info/swarmctl.$script ] || cp /var/lib/dpkg/info/swarmctl.$script "$dir/tree/DEBIAN/$script"
  done
  dpkg-deb --root-owner-group -Znone --build "$dir/tree" "$dir/packing"
  rm -rf "$dir/tree"
else
  name=$name.tar
  manifest=$(dirname "$(command -v swarmd)")/../lib/swarmctl/manifest
  if [ -f "$manifest" ]; then cat "$manifest"; else rpm -ql swarmctl; fi | pack_files >"$dir/packing"
  tar -tf "$dir/packing" | grep -q /swarmd.mjs
fi
mv "$dir/packing" "$dir/$name"
sync "$dir/$name"
[ -e "$dir/first" ] || ln -s "$name" "$dir/first"
ln -sfn "$name" "$dir/last"`

/** `restore FILE` installs what KEEP_INSTALLED has packed, and needs no source of packages. `starts SECONDS` tells whether swarmd stays up. */
const RESTORE_AND_WATCH = `restore() {
  case $1 in
  *.deb) for attempt in $(seq 30); do dpkg --force-confold --install "$1" && return; sleep 2; done; return 1 ;;
  *) tar -C / -xf "$1" && systemctl daemon-reload && { systemctl restart swarmd || :; } ;;
  esac
}
main_pid() { systemctl show --property MainPID --value swarmd; }
starts() {
  # The crashes of a former swarmd may have used up the starts that systemd allows.
  systemctl reset-failed swarmd || :
  systemctl start --no-block swarmd || :
  now() { cut -d. -f1 /proc/uptime; }
  end=$(($(now) + $1)) steady=0 starts=0 last= state=
  while { [ "$(now)" -lt $end ] || [ $steady -gt 0 ]; } && [ $starts -lt 6 ] && ! systemctl is-failed --quiet swarmd; do
    pid=$(main_pid)
    [ "$pid" = "$last" ] || { last=$pid steady=0 starts=$((starts + 1)); }
    state=$(! systemctl is-active --quiet swarmd || membership)
    case $state/\${key:+key} in active/* | pending/* | locked/) steady=$((steady + 1)) ;; *) steady=0 ;; esac
    [ $steady -le ${STEADY_SECONDS} ] || return 0
    sleep 1
  done
  return 1
}
# The old swarmd's stop and the new one's first start are two changes of the process. More mean that it crashes.
why_not_started() {
  if [ "$state" = locked ]; then echo "the new swarmd cannot be unlocked"
  elif [ $starts -gt 2 ] || systemctl is-failed --quiet swarmd; then echo "${CRASHES}"
  else echo "${TOO_SLOW}"; fi
}`

/**
 * Reads the unlock key from the pipe `$1`, and unlocks swarmd after each start, until systemd ends the unit. It runs beside the
 * installation, which may go on for long after it has restarted swarmd. `echo` is part of the shell, so no command line has the key.
 */
const KEEP_UNLOCKED = `key=$(timeout ${HANDOVER_SECONDS} cat "$1")
[ -z "$key" ] || while sleep 1; do echo "$key" | timeout 30 ${HOST_SWARMCTL} swarm unlock >/dev/null 2>&1 || :; done &`

/** Sets `dir` to the folder with the packages from before this upgrade. `first` names the oldest, and `last` the newest. */
function inFolder(pinId: string): string {
  return `${COMMON}\ndir=${keptFolder(pinId)}`
}

function keptFolder(pinId: string): string {
  return `${BACKUP_FOLDER}/packages-${pinId.replace(/\W/g, '_').slice(0, 64)}`
}

/** Prints the swarmd of a package, or of the files that KEEP_INSTALLED has packed. */
const SWARMD_IN = `swarmd_in() {
  case $1 in
  *.deb) dpkg-deb --fsys-tarfile "$1" ;;
  *.rpm) rpm2archive - <"$1" | gzip -d ;;
  *) gzip -dcf "$1" ;;
  esac | tar -xO --ignore-zeros --wildcards '*/swarmd.mjs'
}`

/** Prints the hash of the staged package's swarmd, and `older` if the installed one is newer. A package that is refused is removed. */
export function examineScript(path: string): string {
  return `${COMMON}
${SWARMD_IN}
file=${shellWord(path)}
trap 'rm -f "$file.$$"' EXIT
swarmd_in "$file" >"$file.$$" || { rm "$file"; echo "$file is no package of swarmctl" >&2; exit 1; }
hash_of <"$file.$$"
offered=$(order_of <"$file.$$")
[ "$({ program | order_of; echo "$offered"; } | sort -V | tail -n 1)" = "$offered" ] || { rm "$file"; echo older; }`
}

/** Prints the package version that the host had before this upgrade, and nothing if the upgrade has not changed the host. */
export function keptVersionScript(pinId: string): string {
  return `${inFolder(pinId)}\n${SWARMD_IN}\n[ ! -e "$dir/first" ] || swarmd_in "$dir/$(readlink "$dir/first")" | order_of`
}

/** `installing` outlasts a power cut in the middle of an installation, so that the next run repeats it. */
export function lacksBuild(pinId: string, build: Build | undefined): string {
  const lacks = build ? `[ "$(program | hash_of)" != ${shellWord(build.hash)} ]` : 'false'
  return `${inFolder(pinId)}\nneeds_change() { [ -e "$dir/installing" ] || ${lacks}; }`
}

export function lacksKept(pinId: string, which: 'first' | 'last'): string {
  return `${inFolder(pinId)}
needs_change() { [ -e "$dir/${which}" ] && { [ -e "$dir/installing" ] || [ "$(readlink "$dir/${which}" | cut -c-32)" != "$(program | hash_of)" ]; }; }`
}

export function needsReboot(onlyIfRequired: boolean): string {
  // `needs-restarting -r` of Red Hat's systems exits with 1 if a reboot is required.
  const isRequired = `[ -e /run/reboot-required ] || { command -v needs-restarting >/dev/null && ! needs-restarting -r >/dev/null 2>&1; }`
  return `${COMMON}\nneeds_change() { ${onlyIfRequired ? isRequired : ':'}; }`
}

/** @param needs a script that defines `needs_change` */
export function lookScript(needs: string): string {
  return `${needs}
! systemctl is-active --quiet ${UNIT} || { echo installing; exit; }
if needs_change; then need=needed; else need=unneeded; fi
echo $need
cat /proc/sys/kernel/random/boot_id
echo "$(membership)"
echo "$([ $need = needed ] || swarmd --version 2>/dev/null | awk '{ print $NF }')"
cat "\${dir:-/nonexistent}/failure" 2>/dev/null || :`
}

export function parseLook(output: string): HostState {
  const [need, bootId = '', membership = '', version = '', ...rest] = output.split('\n')
  if (need === 'installing') return { kind: 'installing' }
  const failure =
    rest
      .map((line) => line.replace(/\p{Cc}/gu, ' '))
      .join('\n')
      .trim() || 'the installation was interrupted, for example by a reboot'
  return { kind: 'seen', needsChange: need === 'needed', bootId, membership, version, failure }
}

/** The reboot begins a moment later, so that the login can end first. */
export function rebootScript(bootId: string): string {
  const unit = 'swarmctl-reboot'
  return `[ "$(cat /proc/sys/kernel/random/boot_id)" = ${shellWord(bootId)} ] || exit 0
systemctl is-active --quiet ${unit} || systemd-run --quiet --collect --unit=${unit} sh -c 'sleep 1; systemctl reboot'`
}

export function upgradeScript(pinId: string, build: Build): string {
  return detached(
    lacksBuild(pinId, build),
    `trap 'echo "cannot keep the installed version in $dir, so nothing was installed; $dir/log has the reason" >"$dir/failure"' EXIT
for other in ${BACKUP_FOLDER}/packages-*; do [ "$other" = "$dir" ] || rm -rf "$other"; done
if [ ! -e "$dir/installing" ]; then
${KEEP_INSTALLED}
fi
touch "$dir/installing"
trap - EXIT
sync "$dir"
why= old_pid=$(main_pid) began=$(date +%s)
# The new swarmd is watched from its start, because the installation waits for it and may go on for long afterwards.
(${installScript(build.path)}) 2>"$dir/errors" &
installer=$!
while kill -0 $installer 2>/dev/null && [ "$(main_pid)" = "$old_pid" ]; do sleep 1; done
if ! starts ${START_SECONDS.new}; then
  why=$(why_not_started)
  # A swarmd that hangs would hold up the installation and then its own stop.
  systemctl stop --no-block swarmd || :
  systemctl kill --kill-who=main --signal=KILL swarmd || :
fi
if ! wait $installer; then
  why="the package cannot be installed"
elif [ -z "$why" ] && { [ "$(main_pid)" = "$last" ] || starts ${START_SECONDS.new}; }; then
  rm "$dir/installing"
  exit
else
  why=\${why:-$(why_not_started)}
  # With --since, the option --lines selects the first lines, and the reason is in the last.
  journalctl --identifier swarmd --since "@$began" --output cat --no-pager | tail -n 12 >"$dir/errors" || :
fi
{ echo "$why:"; sed 's/^/  /' "$dir/errors"; } >"$dir/failure"
if restore "$dir/$(readlink "$dir/last")" && starts ${START_SECONDS.old}; then
  echo "The node has its previous version again." >>"$dir/failure"
  [ "$why" != "${TOO_SLOW}" ] || echo "If swarmd only needs more time on this host, install the package there by hand." >>"$dir/failure"
  rm "$dir/installing"
else
  echo "The previous version does not start either: see $dir/log and \\"journalctl -u swarmd\\" there." >>"$dir/failure"
fi`,
  )
}

export function restoreScript(pinId: string, which: 'first' | 'last'): string {
  return detached(
    lacksKept(pinId, which),
    `touch "$dir/installing"
sync "$dir"
if restore "$dir/$(readlink "$dir/${which}")" && starts ${START_SECONDS.old}; then
  rm "$dir/installing"
else
  echo "the old version does not install or start: see $dir/log and \\"journalctl -u swarmd\\" there" >"$dir/failure"
fi`,
  )
}

/**
 * Runs `work` as a unit, unless that unit runs already or the host needs no change. The script's input is one line, with the unlock key or
 * empty. The unit gets it through a named pipe, because systemd writes a unit's arguments and environment into a file.
 */
function detached(needs: string, work: string): string {
  const whole = `set -eu\n${needs}\n${RESTORE_AND_WATCH}\n${KEEP_UNLOCKED}\nneeds_change || exit 0\nexec >"$dir/log" 2>&1\nrm -f "$dir/failure"\n${work}\n`
  return `${needs}
read -r key
! systemctl is-active --quiet ${UNIT} || exit 0
install -d -m 700 ${BACKUP_FOLDER}
mkdir -p "$dir"
printf %s ${shellWord(whole)} >"$dir/script.$$"
mv "$dir/script.$$" "$dir/script"
pipe=/run/${UNIT}.$$
trap 'rm -f "$pipe"' EXIT
mkfifo -m 600 "$pipe"
systemd-run --quiet --collect --unit=${UNIT} --setenv=PATH="$PATH" --setenv=HOME=/root --setenv=LC_ALL=C sh "$dir/script" "$pipe"
echo "$key" | timeout ${HANDOVER_SECONDS} tee "$pipe" >/dev/null`
}
