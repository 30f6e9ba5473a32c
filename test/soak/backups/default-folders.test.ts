// Backups of the folders and single files that no label includes, with the real restic. Each host of the lab has its own /etc.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { leaveAll } from '../../e2e/support/fresh-cluster.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const LONG = { timeout: 600_000 }
const ROOT = '/etc/shop'
const [FOLDER, FILE, DEVICE, MEDIA] = [`${ROOT}/files`, `${ROOT}/app.db`, `${ROOT}/device`, `${ROOT}/media`]
const COUNTED = [FOLDER, FILE, DEVICE, 'orders']

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(1_800_000)
const [n1, n2] = cluster.lab.hosts as [LabHost, LabHost]
const lab = new VolumeLab(cluster)
const store = mkdtempSync(join(tmpdir(), 'default-folders-'))
t.teardown(() => rmSync(store, { recursive: true }))
mkdirSync(join(store, 'nas'))
writeFileSync(join(store, 'key'), 'password')
const REPOSITORY = [join(store, 'nas/repository'), '--password-file', join(store, 'key')]

function createService(name: string, mounts: readonly string[], script = 'exec pause'): Promise<string> {
  const create = `service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name ${name}`
  const flags = mounts.flatMap((mount) => ['--mount', mount])
  return lab.swarmctl(`${create} --stop-grace-period 1s`, ...flags, 'busybox', 'sh', '-c', script)
}

/** What the mounts had at the start of the task. */
function found(): Promise<string> {
  return lab.until('the service answers', async () => {
    const { code, stdout } = await n1.swarmctl(['exec', 'web.1', '--', 'cat', '/tmp/found'])
    return code === 0 && stdout
  })
}

t.test('folders and a file are listed with their sizes, and stored at one moment with a volume', LONG, async (t) => {
  await shell(
    n2,
    `mkdir -p ${FOLDER}/part ${DEVICE}; cd ${ROOT}; for f in files/part/rows app.db device/rows; do echo first >$f; done`,
  )
  await shell(n2, `chown 70:71 ${FILE}; chmod 640 ${FILE}`)
  const count = 'i=$((i+1)); for f in /f/count /app.db /d/count /v/count; do echo $i >>$f; done; sleep 0.02'
  await createService(
    'web',
    [
      `type=bind,source=${FOLDER},target=/f`,
      `type=bind,source=${FOLDER}/part,target=/p`,
      `type=bind,source=${FILE},target=/app.db`,
      `source=device,target=/d,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=${DEVICE}`,
      'source=orders,target=/v',
    ],
    `head -qn1 /p/rows /app.db /d/rows >/tmp/first; mv /tmp/first /tmp/found; i=0; while [ ! -e /f/quiet ]; do ${count}; done; exec pause`,
  )
  await lab.runningOn('web', n2)
  t.match(await lab.swarmctl('backup init', ...REPOSITORY), /n2\/\/etc\/shop\/app.db of web: \d.*files of web: \d/s)
  t.match(await lab.swarmctl('backup run'), /app.db: snapshot \w+, .* paused for [1-9].*The backup is complete/s)
  const counts: number[] = []
  for (const [at, name] of COUNTED.entries()) {
    await lab.swarmctl(`backup restore ${name} --to old_${at}`)
    const run = `run --rm --pull never --network none -v old_${at}:/d busybox tail -n1 /d/${name === FILE ? 'app.db' : 'count'}`
    counts.push(Number(await cluster.docker(n2, ...run.split(' '))))
  }
  t.ok(counts[0]! > 0 && Math.max(...counts) - Math.min(...counts) <= 1, `all are of one moment: ${counts}`)
  await shell(n2, `touch ${FOLDER}/quiet`)
  t.match(await lab.swarmctl('backup run'), /app.db: snapshot \w+, [^\n]* paused for 0ms/)
})

t.test('a restore of the volume replaces them only with the flag, and keeps what they had', LONG, async (t) => {
  await shell(n2, `cd ${ROOT}; for f in files/part/rows app.db device/rows; do echo second >$f; done`)
  t.match(await lab.refusal('backup restore orders'), 'add --yes')
  await lab.swarmctl('backup restore orders --yes')
  t.equal(await found(), 'first\nfirst\nfirst\n')
  t.equal(await shell(n2, `stat -c %u:%g:%a ${FILE}; ls ${FOLDER}`), '70:71:640\ncount\npart\nquiet\n')
  t.equal(await shell(n2, `cat ${FILE}.replaced-* ${FOLDER}.replaced-*/part/rows`), 'second\nsecond\n')
  await lab.until('the downloads are gone', async () => (await shell(n2, `find ${ROOT} -name '.swarmctl*'`)) === '')
})

t.test('a large folder needs a choice, and the one with the repository is named', LONG, async (t) => {
  await shell(n2, `mkdir ${MEDIA}; truncate -s 51G ${MEDIA}/film`)
  await createService('media', [`type=bind,source=${MEDIA},target=/m`, `type=bind,source=${store}/nas,target=/n`])
  await lab.runningOn('media', n2)
  const { code, stdout } = await n1.swarmctl(['backup', 'run'])
  t.equal(code, 1)
  for (const line of [
    /media: FAILED: it has more than 50GiB/,
    /nas: not backed up: it holds the repository/,
    /orders: snapshot/,
  ])
    t.match(stdout, line)
  t.match(await n1.swarmctl(['status']), { code: 1, stdout: /media of node n2 is too large/ })
  await lab.swarmctl('service update --detach --label-add io.swarmctl.backup.binds=false media')
  await lab.swarmctl('status')
  await lab.swarmctl('service rm media')
  await lab.swarmctl('backup run')
})

t.test('a recovery makes them on a machine that has never had them, and fills a new disk', LONG, async (t) => {
  await leaveAll(cluster.lab)
  await shell(n1, `mkdir -p ${FOLDER}; mount -t tmpfs -o size=64m,mode=777 none ${FOLDER}; mkdir ${FOLDER}/lost+found`)
  await lab.swarmctl('backup recover', ...REPOSITORY, '--advertise-addr', n1.address)
  t.equal(await found(), 'first\nfirst\nfirst\n')
  t.equal(await shell(n1, `head -n1 ${FILE}`), 'first\n')
  const listed = `cd ${FOLDER}; stat -f -c %T .; stat -c %a .; ls -A`
  await lab.until('the download is gone', async () => !(await shell(n1, listed)).includes('.swarmctl'))
  t.equal(await shell(n1, listed), 'tmpfs\n755\ncount\nlost+found\npart\nquiet\n')
  await shell(n1, `umount -l ${FOLDER}`)
  for (const host of [n1, n2]) await shell(host, `rm -rf ${ROOT}`)
})
