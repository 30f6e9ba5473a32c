// Measures the move of a project from Docker Compose with a small and a large data folder: in place, with a copy through the client, and
// beside Compose's own start. Then an unchanged `up`, and the carry into a volume beside `cp -a`.
//   node build/bench/move-in.js

import t from 'tap'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../test/e2e/support/compose-installation.ts'
import { freshCluster } from '../test/e2e/support/fresh-cluster.ts'

const MIB = Number(process.env.MOVE_MIB ?? 1024)
const FILES = Number(process.env.MOVE_FILES ?? 100_000)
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

const [host] = (await freshCluster(t)).lab.hosts
t.setTimeout(3_600_000)

for (const [at, [title, fill]] of Object.entries(SIZES).entries())
  t.test(title, { skip: WITHOUT_COMPOSE, timeout: 1_800_000 }, async (t) => {
    const user = new ComposeInstallation(t, `moved${at}`, host!, host!)
    const seconds = async (line: string, lessMs = 0): Promise<string> => {
      const startMs = performance.now()
      await user.type(line)
      return `${((performance.now() - startMs - lessMs) / 1_000).toFixed(2)} s`
    }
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
