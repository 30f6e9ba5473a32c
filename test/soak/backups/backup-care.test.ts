// The care of a real restic repository: pruning, live and stale locks, a damaged pack, and a store that refuses deletions.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import {
  type ListedSnapshot,
  parseSnapshot,
  type SnapshotSubject,
  tagsOf,
} from '../../../src/api/backups/snapshot-tags.ts'
import { PARTS } from '../../../src/manager/backups/read-back.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { type BackupStore, STORE_PASSWORD, startAppendOnlyStore, startSftpStore } from '../../support/backup-stores.ts'
import { ownCluster } from '../support/own-lab.ts'

const DAY_MS = 24 * 3_600_000
const LONG = { timeout: 900_000 }
/** Prints the body of each request in one line. */
const RECEIVER = `
require('node:http').createServer(async (request, response) => {
  console.log(JSON.stringify(await require('node:stream/consumers').text(request)))
  response.end()
}).listen(9099)
process.stdin.resume().on('end', () => process.exit())`

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(1_800_000)
const lab = new VolumeLab(cluster)
const n1 = lab.manager
const folder = mkdtempSync(join(tmpdir(), 'backup-care-'))
const store = await startSftpStore(cluster.lab, join(folder, 'sftp'))
const appendOnly = await startAppendOnlyStore(cluster.lab, join(folder, 'rest'))
const data = join(folder, 'sftp/data')
const messages: string[] = []
const [program = '', ...words] = n1.execArgv([process.execPath, '-e', RECEIVER])
const receiver = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] })
createInterface(receiver.stdout).on('line', (line) => messages.push(line))
t.teardown(async () => {
  receiver.stdin.end()
  await Promise.all([store.kill(), appendOnly.kill()])
  rmSync(folder, { recursive: true })
})
const { ID: clusterId } = await cluster.api<{ ID: string }>(n1, 'GET', '/swarm')
const namesIn = (part: string): readonly string[] => readdirSync(join(data, part))

/** Adds runs of earlier days, with a state each. */
async function addHistory(to: BackupStore, firstNumber: number, days: number): Promise<void> {
  const subject: SnapshotSubject = { kind: 'state', uses: [] }
  for (let day = 0; day < days; day++) {
    const number = firstNumber + day
    const tags = tagsOf({ clusterId, writer: clusterId, runId: `r${number}`, number }, subject)
    await addSnapshot(to, tags, Date.now() - (40 - 5 * day) * DAY_MS)
  }
}

async function addSnapshot(to: BackupStore, tags: readonly string[], timeMs: number): Promise<void> {
  const file = join(folder, 'old')
  const time = new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ')
  writeFileSync(file, `${tags.join()} ${timeMs}`)
  const { code, stderr } = await to.restic('backup', `--time=${time}`, `--tag=${tags.join()}`, file)
  if (code !== 0) throw new Error(stderr)
}

/** The numbers of the states, and 0 for each foreign snapshot. */
async function states(of: BackupStore): Promise<readonly number[]> {
  const listed = JSON.parse((await of.restic('snapshots', '--json', '--no-lock')).stdout) as readonly ListedSnapshot[]
  const snapshots = listed
    .filter(({ tags }) => !tags.includes('filler'))
    .map(parseSnapshot)
    .filter((one) => one?.kind !== 'volume')
  return snapshots.map((one) => (one?.clusterId === clusterId ? one.number : 0)).sort((a, b) => a - b)
}

/** Starts a restic on n1 that keeps its lock. Returns a function that kills it. */
async function holdLock(t: Test): Promise<() => Promise<void>> {
  const script = `echo $$; RESTIC_PASSWORD='${STORE_PASSWORD}' exec restic --no-cache -r ${data} backup --quiet --stdin`
  const [file = '', ...args] = n1.execArgv(['sh', '-c', script])
  const child = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'close')
  t.teardown(() => void child.stdin.destroy())
  const [pid] = (await once(createInterface(child.stdout), 'line')) as [string]
  await lab.until('restic has its lock', async () => namesIn('locks').some((name) => /^[0-9a-f]{64}$/.test(name)))
  return async () => {
    await shell(n1, `kill -KILL ${pid}`)
    await ended
  }
}

t.test('a volume without a backup gets a hint, and the exit code stays 0', LONG, async (t) => {
  await n1.docker(['volume', 'create', 'files'])
  await shell(n1, `head -c 100000 /dev/urandom > ${volumeDirectory(n1, 'files')}/random`)
  await lab.swarmctl('volume check')
  const text = await lab.until('the hint is shown', async () => {
    const { code, stdout } = await n1.swarmctl(['status'])
    return code === 0 && stdout.includes('HINT') && stdout
  })
  t.match(text, /^No problems\..*\n\nHINT +1 volume has no backup: files\n.*\n +\$ swarmctl backup init --help\n$/)
  await lab.swarmctl(
    'swarm update --label-add io.swarmctl.backups.schedule=never --label-add io.swarmctl.backups.history=days=1',
  )
  await lab.swarmctl('backup init', ...store.args)
  await addHistory(store, 1, 4)
  await addSnapshot(store, ['nightly'], Date.now() - 900 * DAY_MS)
})

t.test('a damaged pack is found, is a problem and a notification, and both end with the repair', LONG, async (t) => {
  const input = `http://${n1.address}:9099/\n`
  t.match(await n1.swarmctl(['notify', 'create', '--type', 'webhook', 'ops'], { input }), { code: 0 })
  const pack = await packInFirstPart()
  const whole = readFileSync(pack)
  const kill = await holdLock(t)
  chmodSync(pack, 0o600)
  writeFileSync(pack, Buffer.concat([Buffer.from([whole[0]! ^ 1]), whole.subarray(1)]))
  const failed = await n1.swarmctl(['backup', 'run'])
  t.equal(failed.code, 1)
  t.match(failed.stdout + failed.stderr, /check: FAILED: .* is damaged.*prune: postponed/s)
  t.same(
    [await states(store), namesIn('locks').length],
    [[0, 1, 2, 3, 4, 5], 1],
    'a live lock stays, and so do the snapshots',
  )
  t.match(await n1.swarmctl(['status']), { code: 1, stdout: /^CRITICAL +a part of the backups cannot be read/ })
  await lab.until('the receiver knows', async () => messages.some((one) => /firing.*cannot be read/.test(one)))
  await kill()
  writeFileSync(pack, whole)
  await lab.swarmctl('backup run')
  t.match(await lab.swarmctl('status'), /^No problems\.[^\n]*\n?$/)
})

t.test('old snapshots and their data are pruned despite a stale lock, and foreign ones stay', LONG, async (t) => {
  await (await holdLock(t))()
  await lab.swarmctl('backup run')
  t.same((await states(store)).slice(0, 3), [0, 4, 5])
  t.same(namesIn('locks'), [])
  t.match(await store.restic('check', '--read-data'), { code: 0 })
  await lab.until('the receiver knows', async () => messages.some((one) => /resolved.*cannot be read/.test(one)))
})

t.test('a store that refuses deletions causes no failure and no problem', LONG, async (t) => {
  await lab.swarmctl('backup init', ...appendOnly.args)
  await addHistory(appendOnly, 1, 3)
  t.match(await lab.swarmctl('backup run'), /the store refuses deletions/)
  t.same(await states(appendOnly), [1, 2, 3, 4])
  t.match(await lab.swarmctl('status'), /^No problems\./)
})

t.test('data in an anonymous volume is named, and so is the loss of all snapshots', LONG, async (t) => {
  const flags = '--no-resolve-image --init --label io.swarmctl.pull-policy=never --constraint node.hostname==n2'
  const mounts = '--mount src=outer,dst=/db --mount dst=/db/data --mount dst=/unused'
  await lab.swarmctl(`service create --detach --name db ${flags} ${mounts} busybox sleep 1d`)
  await lab.runningOn('db', lab.host('n2'))
  await lab.swarmctl('exec db.1 -- sh -c', 'echo row >/db/data/table')
  await lab.swarmctl('backup init', ...store.args)
  const lacking = 'The backup has ended, but it leaves out n2/db:/db/data; it has found no data in n2/outer.\n'
  t.match(await lab.swarmctl('backup run'), lacking)
  t.match(await lab.swarmctl('status'), /^No problems\..*no backup: db:\/db\/data\n.*the last backup: outer\n/s)
  for (const name of namesIn('snapshots')) rmSync(join(data, 'snapshots', name))
  t.match(await n1.swarmctl(['backup', 'run']), { code: 1, stdout: /^LOST: .* state, files, outer\n/ })
  t.match(await n1.swarmctl(['status']), { code: 1, stdout: /^CRITICAL +the repository has lost snapshots/ })
  await lab.swarmctl('backup init', ...store.args)
  t.match(await lab.swarmctl('status'), /^No problems\./)
})

/** restic gives each pack to a part by the first byte of its id. A foreign backup adds packs until one belongs to the first part. */
async function packInFirstPart(): Promise<string> {
  for (;;) {
    const folders = namesIn('data').filter((name) => Number.parseInt(name, 16) % PARTS === 0)
    const [pack] = folders.flatMap((name) => namesIn(`data/${name}`).map((id) => join(data, 'data', name, id)))
    if (pack) return pack
    await addSnapshot(store, ['filler'], Date.now())
  }
}
