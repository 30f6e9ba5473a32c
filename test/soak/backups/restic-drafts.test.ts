// A restic that changes tags only with an exclusive lock: a quiet volume is still read in place while another restic uploads.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { parseSnapshot } from '../../../src/api/backups/snapshot-tags.ts'
import type { BackupCommandOf } from '../../../src/api/messages/backup-commands.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { ResticBackups, type ResticBackupsOptions } from '../../../src/worker/backups/restic-backups.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { NEW_RESTIC, STORE_PASSWORD } from '../../support/backup-stores.ts'

/** All files seem a minute old, so the volume is quiet. */
class LaterClock extends SystemClock {
  override wallMs(): number {
    return super.wallMs() + 60_000
  }
}

const OPTIONS = { timeout: 600_000, skip: !NEW_RESTIC && 'restic comes from conda-forge: run "scripts/deps.sh --soak"' }

t.test('a quiet volume needs no copy beside a lock, and only its proved snapshot counts', OPTIONS, async (t) => {
  process.env.PATH = `${dirname(NEW_RESTIC!)}:${process.env.PATH}`
  const root = mkdtempSync(join(tmpdir(), 'restic-drafts-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const folder = (name: string): string => {
    mkdirSync(join(root, name), { recursive: true })
    return join(root, name)
  }
  writeFileSync(join(folder('volume'), 'file'), 'text')
  const copies = {
    hasRoomFor: async () => true,
    drop: async () => {},
    during: () => Promise.reject(new Error('paused')),
  }
  const volumes = {
    ownFolder: async (name: string) => folder(name),
    directoryOf: async () => folder('volume'),
    localCopies: async () => copies,
  } as unknown as ResticBackupsOptions['volumes']
  const clock = new LaterClock()
  const backups = new ResticBackups({
    ...{ volumes, clock, runDirectory: folder('run'), random: new SystemRandom(), log: silentLog },
    stateDirectory: folder('swarm'),
    saveImage: () => Promise.reject(new Error('no images')),
  })
  const { signal } = new AbortController()
  const access = { address: folder('repository'), password: STORE_PASSWORD, environment: {} }
  const { id } = await backups.open({ kind: 'open-repository', access, creates: true }, signal)
  const repository = { ...access, id }

  const env = { PATH: process.env.PATH, RESTIC_REPOSITORY: access.address, RESTIC_PASSWORD: STORE_PASSWORD }
  const other = spawn('restic', ['backup', '--no-cache', '--stdin'], { env, stdio: ['pipe', 'ignore', 'ignore'] })
  const ended = once(other, 'exit')
  try {
    await waitFor(
      'the other restic has its lock',
      async () => readdirSync(join(access.address, 'locks')).length > 0,
      120_000,
    )
    const identity = { name: 'files', line: 'l1', stack: '', service: '', slot: 0, node: 'n1', labels: {} }
    const command = {
      ...{ kind: 'store-volumes', repository, nowMs: clock.wallMs(), maxPauseMs: 1_000 },
      origin: { clusterId: 'c1', writer: 'w1', runId: 'r1', number: 1 },
      volumes: [{ source: { name: 'files' }, identity, hook: '' }],
    } as unknown as BackupCommandOf<'store-volumes'>
    const { snapshots } = await backups.storeVolumes(command, signal)
    const listed = (await backups.list({ kind: 'list-snapshots', repository }, signal)).map(parseSnapshot)
    const [draft, proved] = listed
    t.equal(listed.length, 2)
    t.match(draft, { mark: 'inconsistent', isDraft: true, timeMs: proved?.timeMs })
    t.notOk(proved && 'mark' in proved)
    t.match(snapshots, [{ snapshotId: proved?.id, timeMs: proved?.timeMs }])
  } finally {
    other.stdin.end()
    await ended
  }
})
