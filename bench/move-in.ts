// Measures the move of a project from Docker Compose with a small and a large data folder: in place, with a copy through the client, and
// beside Compose's own start. Then an unchanged `up`, and the carry into a volume beside `cp -a`. Last, `up` of a
// project with a written file, unchanged and with a conflict.
//   node build/bench/move-in.js

import t from 'tap'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../test/e2e/support/compose-installation.ts'
import { freshCluster } from '../test/e2e/support/fresh-cluster.ts'

const MIB = Number(process.env.MOVE_MIB ?? 1024)
const FILES = Number(process.env.MOVE_FILES ?? 100_000)
const WRITTEN_FILES = 1_000
const WRITTEN_BYTES = 1_000
const MONITOR_MS = 1_000
const UP = 'swarmctl up --resolve-image never'
const FILE = `services:
  db: {image: busybox, pull_policy: never, init: true, command: sleep 9999, volumes: [./data:/data],
    deploy: {update_config: {monitor: ${MONITOR_MS}ms}}}
`
const SIZES = {
  'one file': 'echo row >f0',
  [`${FILES} files, ${MIB} MiB`]: `head -c ${MIB}M /dev/urandom | split -a 7 -d -b ${Math.ceil((MIB * 2 ** 20) / FILES)} - f`,
}

const cluster = await freshCluster(t)
const [host] = cluster.lab.hosts
t.setTimeout(3_600_000)

async function secondsOf(user: ComposeInstallation, line: string, lessMs = 0): Promise<string> {
  const startMs = performance.now()
  await user.type(line)
  return `${((performance.now() - startMs - lessMs) / 1_000).toFixed(2)} s`
}

for (const [at, [title, fill]] of Object.entries(SIZES).entries())
  t.test(title, { skip: WITHOUT_COMPOSE, timeout: 1_800_000 }, async (t) => {
    const user = new ComposeInstallation(t, `moved${at}`, host!, host!)
    const seconds = (line: string, lessMs = 0): Promise<string> => secondsOf(user, line, lessMs)
    const count = (): Promise<string> => user.type('swarmctl compose exec -T db ls /data | wc -l')
    user.write({ 'compose.yaml': FILE })
    const files = await user.type(`mkdir data; cd data; ${fill}; sync -f .; ls | wc -l`)
    t.comment(`Compose's up --wait: ${await seconds('docker compose up -d --wait')}`)
    await user.type('docker compose stop')
    t.comment(`first up, without the monitor period: ${await seconds(UP, MONITOR_MS)}`)
    t.equal(await count(), files)
    t.comment(`unchanged up: ${await seconds(UP)}`)
    t.comment(`down: ${await seconds('swarmctl down')}`)
    t.comment(`first up with a copy: ${await seconds(`${UP} -p copy${at}`, MONITOR_MS)}`)
    await user.type(`swarmctl down -p copy${at}`)
    t.comment(`cp -a: ${await seconds('cp -a data twin; sync -f .')}`)
    user.write({ 'compose.yaml': `${FILE}x-swarmctl: {mounts: {./data: data}}\n` })
    t.comment(`up with a carry into a volume: ${await seconds(UP, MONITOR_MS)}`)
    t.equal(await count(), files)
    await user.type(
      `swarmctl down --lift-guard; docker compose down; swarmctl volume rm --force $(swarmctl volume ls -q | grep _dir-)`,
    )
  })

for (const count of [1, WRITTEN_FILES])
  t.test(`a written file among ${count}`, async (t) => {
    const user = new ComposeInstallation(t, `written${count}`, host!, host!)
    const files = Array.from({ length: count }, (_, at) => [`nginx/f${at}`, `${at}`.padEnd(WRITTEN_BYTES, 'x')])
    user.write({ ...Object.fromEntries(files), 'compose.yaml': FILE.replace('./data:/data', './nginx:/etc/nginx') })
    await user.type(UP)
    await user.type(`swarmctl compose exec -T db sh -c 'echo more >>/etc/nginx/f0'`)
    const isKept = async (): Promise<boolean> =>
      (await user.type('swarmctl volume ls -q')).includes(`${count}_db.written`)
    await cluster.waitFor('the volume of written files', isKept, 60_000)
    t.comment(`unchanged up: ${await secondsOf(user, UP)}`)
    user.write({ 'nginx/f0': 'edited' })
    t.comment(
      `up that refuses a conflict: ${await secondsOf(user, `{ ${UP} 2>&1 || true; } | grep 'another version'`)}`,
    )
    await user.type('swarmctl down')
  })
