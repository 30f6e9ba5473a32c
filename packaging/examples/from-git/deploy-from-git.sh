#!/bin/bash
# Deploys the newest commit of a branch with `swarmctl up`, once. docs/guides/from-git.md explains it and its variables.
#   deploy-from-git PROJECT
#   deploy-from-git PROJECT images    updates the images of the deployed commit instead: docs/guides/newer-images.md
set -euo pipefail
project=${1:?name the project}
uncommitted=/etc/swarmctl-deploy/$project.files

# Another mode of a mounted file would replace its tasks.
umask 022
cd "${STATE_DIRECTORY:?}"
exec 9>lock
flock 9
mkdir -p reported

# report KEY TEXT: logs the text, and sends it unless a report with this key has arrived
report() {
  echo "$project: $2" >&2
  [ ! -e "reported/$1" ] || return 0
  if echo "$project: $2" | timeout 1m sh -c "${DEPLOY_REPORT:-cat}" >/dev/null; then touch "reported/$1"; fi
}

# Ends a run that has failed for another reason than its commit, so the next run tries again.
postpone() {
  report outage "$1"
  exit 1
}

# remember RESULT: what has become of $commit
remember() {
  echo "$commit $1" >tried.new
  mv tried.new tried
}

# Sets $newest to the number of the stack's newest release, and $state to the state of the last release of a commit, if that is $commit.
# The cluster thus tells what an interrupted run or another machine has done.
read_history() {
  local stacks releases=
  stacks=$(swarmctl stack ls --format '{{.Name}}') || postpone "the cluster does not answer"
  if grep -qxF "$project" <<<"$stacks"; then
    releases=$(swarmctl stack history --format '{{.Number}} {{.State}} {{.Message}}' "$project") || postpone "the cluster does not answer"
  fi
  newest=$(awk 'END { print $1 }' <<<"$releases")
  state=$(awk -v commit="${commit:0:12}" '
    length($3) == 12 && $3 ~ /^[0-9a-f]+$/ { state = ($3 "" == commit "") ? $2 : "" }
    END { print state }' <<<"$releases")
}

fetch_branch() {
  [ -e checkout/.git ] &&
    git -C checkout config remote.origin.url "$DEPLOY_REPOSITORY" &&
    timeout 5m git -C checkout -c gc.autoDetach=false fetch -q --no-tags --no-recurse-submodules origin \
      "+refs/heads/$DEPLOY_BRANCH:refs/remotes/origin/deployed"
}

# Git fetches only between repositories with the same hash function. Fails if the checkout has the right one already.
new_checkout() {
  local head hash=sha1
  head=$(timeout 5m git ls-remote --exit-code "$DEPLOY_REPOSITORY" "refs/heads/$DEPLOY_BRANCH") || return
  [[ ! $head =~ ^[0-9a-f]{64} ]] || hash=sha256
  [ ! -e checkout/.git ] || [ "$(git -C checkout config --local --default sha1 extensions.objectFormat)" != $hash ] || return
  rm -rf checkout git
  # Git's own files change with each fetch, so they must not be part of a mounted folder or a build.
  GIT_DEFAULT_HASH=$hash git init -q --separate-git-dir git checkout
}

# Sets $commit to the head of the branch.
fetch() {
  fetch_branch || { new_checkout && fetch_branch; } || postpone "the branch $DEPLOY_BRANCH cannot be fetched"
  commit=$(git -C checkout rev-parse origin/deployed)
}

check_out() {
  git -C checkout checkout -q --force --detach "$commit" &&
    git -C checkout clean -qffdx &&
    git -C checkout submodule -q sync --recursive &&
    timeout 5m git -C checkout submodule -q update --init --recursive --force &&
    git -C checkout submodule -q foreach --recursive git clean -qffdx ||
    postpone "commit ${commit:0:12} cannot be checked out"
  [ ! -d "$uncommitted" ] || cp -RL --remove-destination "$uncommitted/." checkout || postpone "$uncommitted cannot be copied"
  (cd checkout && add_dot_env) || postpone "the files of COMPOSE_ENV_FILES cannot be copied to .env"
}

# Gives the project the files of COMPOSE_ENV_FILES as the .env that it names and lacks. Any other project must not get one, because the
# secrets could end up in an image or a mounted folder.
add_dot_env() {
  local sources=() flags=() missing=() named=() folder root file source with without
  IFS=, read -ra sources <<<"${COMPOSE_ENV_FILES-}"
  [ ${#sources[@]} != 0 ] || return 0
  read_flags
  root=$(pwd -P)
  for folder in "$root" "$(realpath -m "$folder")"; do
    file=$folder/.env
    [[ $file == "$root"/* && -d $folder && ! -e $file && ! -L $file ]] || continue
    echo "DEPLOY_PROBE=$file" >"$file"
    missing+=("$file")
  done
  [ ${#missing[@]} != 0 ] || return 0
  # The project names a file if its path shows up, as a mount or as the probe's value, or if the project fails without it.
  with=$(read_project 2>&1)
  for file in "${missing[@]}"; do
    rm "$file"
    if [[ $with == *"\"$file\""* ]] || { ! without=$(read_project 2>&1 >/dev/null) && [ "$without" != "$with" ]; }; then
      named+=("$file")
    fi
    echo "DEPLOY_PROBE=$file" >"$file"
  done
  rm "${missing[@]}"
  for file in "${named[@]}"; do
    for source in "${sources[@]}"; do [ -z "$source" ] || awk 1 <"$source" || return; done >"$file" || return
  done
}

# Sets $flags to those of DEPLOY_FLAGS that choose the project's files and services, and $folder to the folder of the first file.
read_flags() {
  local word flag='' first=''
  for word in ${DEPLOY_FLAGS-}; do
    case $word in
    --*=* | -f=*) flag=${word%%=*} word=${word#*=} ;;
    -f?*) flag=-f word=${word#-f} ;;
    esac
    case $flag in -f | --file) first=${first:-$word} ;; esac
    case $flag in -f | --file | --profile | --env-file) flags+=("$flag" "$word") ;; esac
    flag=$word
  done
  first=${first:-${COMPOSE_FILE-}}
  folder=$(dirname "${first%%:*}")
}

read_project() {
  # shellcheck disable=SC2086 # several words
  timeout 5m ${DEPLOY_PREFIX-} swarmctl compose -p "$project" "${flags[@]}" config --format json
}

up() {
  # shellcheck disable=SC2086 # several words each
  (cd checkout && timeout 1h ${DEPLOY_PREFIX-} swarmctl up -p "$project" --prune --rollback-on-failure --timeout 15m ${DEPLOY_FLAGS-} "$@")
}

settings_hash() {
  local file
  for file in "/etc/swarmctl-deploy/$project".*; do
    if [ -d "$file" ]; then find -L "$file" -type f -exec sha256sum {} + | LC_ALL=C sort; else cat "$file"; fi
  done | sha256sum
}

report_failed_commit() {
  report "commit-$commit" "commit ${commit:0:12} has failed, and the timer waits for the next one, which may be empty. See: journalctl -u swarmctl-deploy@$project"
}

# Nobody reads the last lines of `up` here, so a project must not go live beside the data that Compose has in another folder. The next run
# looks again, because the remedy needs no commit.
require_compose_data() {
  local said code=0
  said=$(up --dry-run --require-compose-data 2>&1 >/dev/null) || code=$?
  [ $code = 3 ] || return 0
  report "data-$commit" "no first deployment is made: $(tail -n 1 <<<"$said") To deploy without that data, add this line to /etc/swarmctl-deploy/$project.env: DEPLOY_WITHOUT_COMPOSE_DATA=true"
  exit 1
}

# Runs `up`, and sets $state also if that makes no release.
try_commit() {
  local code=0 guard=()
  check_out
  settings_hash >settings
  if [ -z "$newest" ] && [ "${DEPLOY_WITHOUT_COMPOSE_DATA-}" != true ]; then
    require_compose_data
    guard=(--require-compose-data)
  fi
  up "${guard[@]}" -m "${commit:0:12} $(git -C checkout log -1 --format='%<(100,trunc)%s')" || code=$?
  read_history
  if [ $code = 0 ]; then
    state=live
  elif [ -n "$state" ]; then
    return
  elif [ $code != 1 ]; then
    postpone "swarmctl up could not run (exit code $code). See: journalctl -u swarmctl-deploy@$project"
  elif grep -qsx "$commit" refused; then
    state=failed
  else
    # A short outage looks like a mistake in the files.
    echo "$commit" >refused
    state=refused
  fi
}

deploy_commit() {
  fetch
  if [ "$commit" = "$tried" ]; then
    [ "$result" != failed ] || report_failed_commit
    return
  fi
  read_history
  [ -n "$state" ] || try_commit
  case $state in
  running) echo "$project: the release of commit ${commit:0:12} is still running" ;;
  refused) echo "$project: commit ${commit:0:12} was refused, and gets a second attempt" ;;
  live) remember "$newest" ;;
  superseded) remember superseded ;;
  *)
    remember failed
    rm -f reported/*
    report_failed_commit
    exit 1
    ;;
  esac
}

# A registry that is down or refuses the login causes only a warning, and would stop all patches unnoticed.
report_new_warnings() {
  local usual warnings
  usual=$(up --dry-run 2>&1 >/dev/null) || return 0
  warnings=$(up --dry-run --resolve-image always 2>&1 >/dev/null) || return 0
  if grep -qvxFf <(printf '%s\n\n' "$usual") <<<"$warnings"; then
    report warnings "the search for newer images has warned. See: journalctl -u swarmctl-images@$project"
  else
    rm -f reported/warnings
  fi
}

# Acts only while the stack is as its commit has left it, because `up` would undo a rollback or a scale.
deploy_images() {
  commit=$tried
  read_history
  if [ -z "$commit" ] || [ "$result" != "$newest" ]; then
    report "images-$commit" "newer images wait for the next commit, because a deployment has failed or the stack was changed by hand"
    return
  fi
  if [ -e settings ] && [ "$(settings_hash)" != "$(<settings)" ]; then
    report "images-$commit" "newer images wait for the next commit, because the settings have changed"
    return
  fi
  local code=0
  check_out
  report_new_warnings
  up --resolve-image always -m "newer images for ${commit:0:12}" || code=$?
  read_history
  if [ $code = 0 ]; then
    remember "$newest"
  elif [ "$result" = "$newest" ]; then
    postpone "newer images could not be applied. See: journalctl -u swarmctl-images@$project"
  else
    report "images-$commit" "newer images have failed, and wait for the next commit. See: journalctl -u swarmctl-images@$project"
    exit 1
  fi
}

[ -n "${DEPLOY_REPOSITORY-}" ] && [ -n "${DEPLOY_BRANCH-}" ] || postpone "its settings lack DEPLOY_REPOSITORY or DEPLOY_BRANCH"

# The last commit that was tried, and its result: "failed", "superseded", or the number of the release that it left live
tried='' result=''
[ ! -e tried ] || read -r tried result <tried

case ${2-} in
'') deploy_commit ;;
images) deploy_images ;;
*) echo "usage: deploy-from-git PROJECT [images]" >&2 && exit 2 ;;
esac
rm -f reported/outage
