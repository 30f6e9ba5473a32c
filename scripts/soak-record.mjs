// The record of the soak files that have passed on the present sources, so that a run of hours can continue where it stopped.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Each commit has its own record, and so has each state of uncommitted changes. Outside a repository, every run has its own. */
export function recordPath(root) {
  const git = (...args) => spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: Infinity }).stdout ?? ''
  const commit = git('rev-parse', '--short', '--verify', '--quiet', 'HEAD').trim() || `run-${Date.now()}`
  const newFiles = git('ls-files', '-z', '--others', '--exclude-standard').split('\0').filter(Boolean)
  const changes = git('diff', 'HEAD') + (newFiles.length > 0 ? git('hash-object', '--', ...newFiles) : '')
  const suffix = changes === '' ? '' : `-${createHash('sha256').update(changes).digest('hex').slice(0, 8)}`
  const folder = join(root, '.build/soak')
  mkdirSync(folder, { recursive: true })
  return join(folder, commit + suffix)
}

export function notPassed(record, files) {
  const passed = new Set(existsSync(record) ? readFileSync(record, 'utf8').split('\n') : [])
  return files.filter((file) => !passed.has(file))
}
