#!/bin/bash
# Deploys the newest commit of a branch with `swarmctl up`, once. docs/guides/from-git.md explains it and its variables.
#   deploy-from-git PROJECT
#   deploy-from-git PROJECT images    updates the images of the deployed commit instead: docs/guides/newer-images.md
set -euo pipefail
project=${1:?name the project}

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

# Sets $commit to the head of the branch.
fetch() {
  # Git's own files change with each fetch, so they must not be part of a mounted folder or a build.
  [ -e checkout/.git ] || git init -q --separate-git-dir git checkout
  git -C checkout config remote.origin.url "$DEPLOY_REPOSITORY"
  timeout 5m git -C checkout -c gc.autoDetach=false fetch -q --no-tags --no-recurse-submodules origin \
    "+refs/heads/$DEPLOY_BRANCH:refs/remotes/origin/deployed" || postpone "the branch $DEPLOY_BRANCH cannot be fetched"
  commit=$(git -C checkout rev-parse origin/deployed)
}

check_out() {
  git -C checkout checkout -q --force --detach "$commit" &&
    git -C checkout clean -qffdx &&
    git -C checkout submodule -q sync --recursive &&
    timeout 5m git -C checkout submodule -q update --init --recursive --force ||
    postpone "commit ${commit:0:12} cannot be checked out"
}

up() {
  # shellcheck disable=SC2086 # several words each
  (cd checkout && timeout 1h ${DEPLOY_PREFIX-} swarmctl up -p "$project" --prune --rollback-on-failure --timeout 15m ${DEPLOY_FLAGS-} "$@")
}

settings_hash() {
  cat "/etc/swarmctl-deploy/$project".* | sha256sum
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
