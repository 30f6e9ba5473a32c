// A snapshot that is damaged, or that another program forgets, blocks no command of the driver. No package has restic 0.20 yet, so a script
// makes an older one fail as that does. A real one in PATH is tested in the place of Debian's.

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { FORMAT_TAG } from '../../../src/api/backups/snapshot-tags.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { ResticRepository } from '../../../src/worker/backups/restic-repository.ts'
import { NEW_RESTIC, STORE_PASSWORD } from '../../support/backup-stores.ts'
import { sampler } from '../support/sampler.ts'

const { PATH } = process.env
const INSTALLED = execFileSync('sh', ['-c', 'command -v restic'], { encoding: 'utf8' }).trim()
const strict = (message: string): string => `case $1 in snapshots|forget|stats) ;; *) exec ${INSTALLED} "$@" ;; esac
  [ $1 = snapshots ] && first=("$@") || first=(snapshots --no-lock --no-cache $(grep -oE '\\b[0-9a-f]{64}\\b' <<<"$*"))
  lost=$(${INSTALLED} "\${first[@]}" 2>&1 | grep -m1 -E '^(Ignoring|could not load)') || exec ${INSTALLED} "$@"
  echo "failed to load snapshot: ${message}" >&2; exit 1`
const RESTICS = [
  ["Debian's restic", `exec ${INSTALLED} "$@"`],
  ['a recent restic', NEW_RESTIC && `exec ${NEW_RESTIC} "$@"`],
  ['a strict restic that names no snapshot', strict('invalid data returned')],
] as const

const root = mkdtempSync(join(tmpdir(), 'unreadable-snapshots-'))
t.teardown(() => rmSync(root, { recursive: true }))
const folder = (): string => mkdtempSync(join(root, 'x'))
const { signal } = new AbortController()

/** By default, each has an empty cache, which cannot hide the damage. */
function driver(cache = folder()): ResticRepository {
  const options = { runDirectory: folder(), clock: new SystemClock(), random: new SystemRandom() }
  return new ResticRepository({ ...options, cacheDirectory: async () => cache })
}

async function filledRepository(count: number) {
  const access = { address: folder(), password: STORE_PASSWORD, environment: {} }
  const command = { kind: 'open-repository', access, creates: true, addedPassword: 'of the nodes' } as const
  const { id, keyId } = await driver().open(command, signal)
  const repository = { ...access, password: command.addedPassword, id, keyId }
  const directory = folder()
  mkdirSync(join(directory, 'data'))
  let timeMs = 0
  const save = async (parentId?: string): Promise<string> => {
    timeMs += 1_000
    const snapshot = { host: 'data', tags: [FORMAT_TAG], timeMs, parentId, source: { directory, names: ['data'] } }
    return (await driver().save(repository, snapshot, signal)).snapshotId
  }
  const ids: string[] = []
  while (ids.length < count) ids.push(await save())
  return { repository, ids, save, fileOf: (snapshotId: string) => join(access.address, 'snapshots', snapshotId) }
}

async function withDamage(t: Test): Promise<void> {
  const { repository, ids, save, fileOf } = await filledRepository(4)
  const [rotten = '', empty = '', expired = '', whole = ''] = ids
  const gone = 'a'.repeat(64)
  writeFileSync(fileOf(rotten), readFileSync(fileOf(rotten)).fill(0, 50, 60))
  writeFileSync(fileOf(empty), '')
  const later = [await save(), await save(gone)]
  let unreadable: readonly string[] = []
  const listed = await driver().list({ kind: 'list-snapshots', repository }, signal, (found) => {
    unreadable = found
  })
  t.same([listed.map(({ id }) => id), unreadable.toSorted()], [[expired, whole, ...later], [rotten, empty].sort()])
  t.equal(await driver().find(repository, gone, signal), undefined)
  await driver().restore({ repository, snapshotId: whole }, folder(), () => {}, signal)

  const check = () => driver().check({ kind: 'check-repository', repository, parts: 1 }, signal)
  await t.rejects(check(), { code: 'REPOSITORY_DAMAGED' })
  await driver().repair({ kind: 'repair-repository', repository }, signal)
  const broken = await driver().broken({ kind: 'list-broken-snapshots', repository }, signal)
  t.same(broken.toSorted(), [rotten, empty].sort())
  const forgotten = { ids: [gone, rotten, expired], ifUnreadable: [empty, whole] }
  await driver().forget({ kind: 'forget-snapshots', repository, ...forgotten }, signal)
  t.same(readdirSync(fileOf('')).sort(), [whole, ...later].sort())
  await t.resolves(check())
}

t.test('a damaged copy in the cache makes no snapshot unreadable', { timeout: 600_000 }, async (t) => {
  const { repository, ids } = await filledRepository(2)
  const cache = folder()
  const cached = driver(cache)
  const unreadable: string[] = []
  const list = () => cached.list({ kind: 'list-snapshots', repository }, signal, (found) => unreadable.push(...found))
  await list()
  const copy = readdirSync(cache, { recursive: true, encoding: 'utf8' }).find((path) => path.endsWith(ids[1]!))!
  writeFileSync(join(cache, copy), readFileSync(join(cache, copy)).fill(0, 50, 60))
  t.same([(await list()).map(({ id }) => id), unreadable], [ids, []])
})

t.setTimeout(3_600_000)
for (const [name, script] of [['a strict restic', strict('$lost')], ...sampler(t)(RESTICS)])
  t.test(
    `damaged and missing snapshots, with ${name}`,
    { skip: !script && 'it comes from conda-forge', timeout: 600_000 },
    (t) => {
      const bin = folder()
      writeFileSync(join(bin, 'restic'), `#!/bin/bash\n${script}\n`, { mode: 0o755 })
      process.env.PATH = `${bin}:${PATH}`
      return withDamage(t)
    },
  )
