// A node outside any swarm, and a repository in memory from which it can recover a cluster.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { repositoryError } from '../../../src/api/backups/repository-errors.ts'
import { tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import { IDENTITY_FILE, newStateKeys } from '../../../src/api/backups/state-keys.ts'
import { packBackup } from '../../../src/api/kinds/backup-archive.ts'
import type { Repository, Volume } from '../../../src/api/objects.ts'
import { run } from '../../../src/cli/run.ts'
import { sealInSlices } from '../../../src/lib/crypto/age-file.ts'
import { formatTime, SystemClock } from '../../../src/lib/time/clock.ts'
import type { StateSnapshot } from '../../../src/manager/backups/last-states.ts'
import { resticFailure } from '../../../src/worker/backups/restic-failure.ts'
import { indexedArchive } from '../../support/image-archives.ts'
import type { Teardown } from '../../support/listen.ts'
import { aCluster, aRepository } from '../../support/objects.ts'
import { serveApi } from '../../support/served-api.ts'
import '../../support/quick-scrypt.ts'

/** It must not be taken for a private key. */
export const PASSWORD = 'AGE-SECRET-KEY-1 is how this password begins'
const clock = new SystemClock()
const keys = await newStateKeys(PASSWORD)
const image = indexedArchive('app:1', [{ architecture: 'amd64', layers: ['other content'] }])

/** An image that only a worker had. Its snapshot has other content than the fingerprint says. */
export const WORKERS_IMAGE = {
  name: 'app:1',
  id: image.id,
  fingerprint: 'f'.repeat(25),
  snapshotId: 'image',
  isUnverified: true,
} as const

interface Faults {
  /** the snapshot that cannot be read */
  readonly damagedId?: string
  /** a further snapshot, whose own file cannot be read */
  readonly unreadableId?: string
  /** what restic says at each read */
  readonly complaint?: string
}

/** @param states the repository's snapshots, each with its encrypted file */
export async function recoveringNode(
  t: Teardown,
  states: ReadonlyMap<StateSnapshot, Buffer>,
  { damagedId, unreadableId, complaint }: Faults = {},
) {
  const { cluster, socket, folder } = await serveApi(t)
  cluster.restic = () => ({
    open: async ({ addedPassword }) => ({ id: 'repository', isNew: false, ...(addedPassword && { keyId: 'added' }) }),
    probe: () => Promise.reject(repositoryError('REPOSITORY_PASSWORD', 'no key')),
    list: async (_command, _signal, onUnreadable) => {
      if (unreadableId) onUnreadable?.([unreadableId])
      return [...states.keys()].map((one) => ({ id: one.id, time: formatTime(one.timeMs), tags: tagsOf(one, one) }))
    },
    fetchFile: async ({ repository, snapshotId, name }, output) => {
      if (complaint) throw resticFailure({ code: 1, complaints: [complaint] }, repository)
      const [, file = image.archive] = [...states].find(([{ id }]) => id === snapshotId) ?? []
      if (snapshotId === damagedId) throw repositoryError('REPOSITORY_DAMAGED', 'a bad pack')
      output.write(name === IDENTITY_FILE ? keys.sealedIdentity : file)
    },
  })
  cluster.restore = async (request) => {
    cluster.restored = request
    const defaults = { dataPathPort: 0, defaultAddressPools: [], subnetSize: 0, forceNewCluster: false }
    const nodeId = await cluster.init({ ...request, ...defaults, spec: {}, given: {} })
    for (const object of request.backup.objects)
      if (object.kind === 'repository') cluster.apply([{ kind: 'create', object }])
    return nodeId
  }
  const keyFile = join(folder, 'key')
  writeFileSync(keyFile, PASSWORD)
  const recover = async (flags: string) => {
    const words = ['backup', 'recover', '/new/place', '--password-file', keyFile, ...flags.split(' ')]
    let output = ''
    const stream = new PassThrough().on('data', (chunk: Buffer) => {
      output += chunk.toString()
    })
    const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
    const code = await run(words, environment, { stdin: Readable.from([]), stdout: stream, stderr: stream, clock })
    return { code, output }
  }
  return { cluster, recover }
}

/** @param digit the snapshot's id repeats it */
export function snapshot(digit: string, number: number, timeMs: number, writer = 'cluster'): StateSnapshot {
  const origin = { clusterId: 'cluster', writer, runId: `run${number}`, number }
  return { kind: 'state', id: digit.repeat(64), ...origin, timeMs, uses: [] }
}

/** The encrypted state of the run with this number. */
export async function sealedState(
  number: number,
  fields: Partial<Repository> = {},
  recipient = keys.recipient,
  volumes: readonly Volume[] = [],
): Promise<Buffer> {
  const access = { address: '/old/place', id: 'repository', password: 'removed', environment: {} }
  const times = { startedAt: '', endedAt: '', history: '', fromIndex: 0, retries: 0 }
  const last = { id: `run${number}`, number, cause: 'user', steps: {}, ...times } as const
  const hasFailed = volumes.some(({ backup }) => backup?.failure)
  const objects = [
    aCluster({ id: 'cluster' }),
    aRepository({ access, keys, run: { ...last, hasFailed }, ...fields }),
    ...volumes,
  ]
  return sealInSlices(await packBackup({ index: number, objects }, clock), recipient, clock)
}

/** The fields of a cluster that was itself recovered. */
export function recoveredAs(writer: string): Partial<Repository> {
  return { recovery: { at: '', stateTakenAt: '', isRehearsal: false, writer, ancestors: [], images: [], notices: [] } }
}
