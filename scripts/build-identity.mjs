// The name of a build. It depends only on the sources and their commit, so two builds of one commit give the same bytes.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** "git archive" writes the commit and its time here, as .gitattributes says. */
const ARCHIVED = '$Format:%H %ct$'
const SOURCES = ['src', 'scripts', 'packaging', 'package.json']

/**
 * `version` is what the programs report, `packageVersion` is for dpkg and rpm, and `time` is the commit's, in seconds.
 *
 * Packages sort by the commit's time, because a shallow clone or an archive cannot count commits. "~" sorts before the bare version and
 * "+" after it, so a release follows its development builds even if it is built without git.
 */
export function buildIdentity(root) {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const changelog = join(root, 'CHANGELOG.md')
  const isReleased = existsSync(changelog) && !readFileSync(changelog, 'utf8').includes(`## ${version} - unreleased`)
  const commit = commitOf(root)
  if (!commit) return { version, packageVersion: isReleased ? version : `${version}~0`, time: 0 }
  const { name, time } = commit
  const stamp = new Date(time * 1000).toISOString().replace(/\D/g, '').slice(0, 14)
  return { version: `${version}+${name}`, packageVersion: `${version}${isReleased ? '+' : '~'}${stamp}.g${name}`, time }
}

function commitOf(root) {
  // Without this check, git would answer for a repository that merely contains this folder.
  const hasGit = existsSync(join(root, '.git'))
  const git = (...args) =>
    spawnSync('git', ['--no-optional-locks', ...args], { cwd: root, encoding: 'utf8' }).stdout ?? ''
  const line = hasGit ? git('log', '-1', '--no-show-signature', '--format=%H %ct') : ARCHIVED
  const [, hash, time] = /^([0-9a-f]{8})[0-9a-f]+ (\d+)/.exec(line) ?? []
  if (!hash) return undefined
  const isDirty = hasGit && git('status', '--porcelain', '--', ...SOURCES) !== ''
  return { name: isDirty ? `${hash}.dirty` : hash, time: Number(time) }
}
