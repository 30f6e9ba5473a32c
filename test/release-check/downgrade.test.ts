// Runs the commands of docs/guides/upgrade.md, as they stand there, from the last release to this build and back. Meanwhile the feature
// level has risen, the managers have written snapshots, and volumes have moved.

import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { QUICK } from '../e2e/support/rows-service.ts'
import { shell, VolumeLab, volumeDirectory } from '../e2e/support/volume-lab.ts'
import { builtVersion } from '../support/built-version.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const { version: VERSION } = JSON.parse(readFileSync(join(projectRoot, 'package.json'), 'utf8')) as { version: string }
const manual = readFileSync(join(projectRoot, 'docs/guides/upgrade.md'), 'utf8')

/** The commands of a numbered step in the first list after `text`. */
function commandsOf(text: string, step: number): readonly string[] {
  const [, block] = new RegExp(`${text}[^]*?\\n${step}\\. [^]*?\`\`\`sh\\n([^]*?)\\n +\`\`\``).exec(manual) ?? []
  if (!block) throw new Error(`the manual has no step ${step} after "${text}"`)
  return block.split('\n').map((line) => line.trim())
}

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2edowngrade'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)

const programs = await releasedBuild(LAST_RELEASE)

// A single manager leads with the old state before it is told to force a new cluster.
for (const managers of [3, 1]) {
  t.test(`${managers} managers return to the last release, and upgrade again`, { timeout: 1_200_000 }, async (t) => {
    t.teardown(() => Lab.down({ name, dir }))
    const hosts = await Lab.up({ name, dir, managers, workers: 3 - managers })
    const [n1, n2, n3] = hosts.hosts as [LabHost, LabHost, LabHost]
    const current = readState(dir)?.hosts[0]?.swarmd ?? {}
    const released = { ...current, program: join(programs, 'swarmd.mjs') }

    /** The lab has no systemd or packages. Each host has its own folders, and sees those of the others. */
    async function follow(host: LabHost, commands: readonly string[], words: Record<string, string> = {}) {
      const home = join(host.paths.dir, 'root')
      mkdirSync(home, { recursive: true })
      const places: Record<string, string> = { '/var/lib/swarmd': host.paths.swarmdData, '/root': home, ...words }
      const client = `${process.execPath} ${programs}/swarmctl.mjs -H unix://${host.paths.swarmdSocket}`
      for (const command of commands) {
        const line = command.replace(new RegExp(Object.keys(places).join('|'), 'g'), (word) => places[word]!)
        if (line === 'systemctl stop swarmd') await host.stopSwarmd()
        else if (line === 'systemctl start swarmd') await host.startSwarmd()
        else if (line.startsWith('apt install'))
          await host.restartSwarmd(line.includes('--allow-downgrades') ? released : current)
        else await shell(host, line.replace(/^swarmctl/, client))
      }
    }
    const back = (step: number) => commandsOf('After the level has risen', step)

    await Promise.all(hosts.hosts.map((host) => host.restartSwarmd(released)))
    const cluster = await Cluster.form(hosts)
    const lab = new VolumeLab(cluster)
    const succeeds = (line: string) => lab.until(line, async () => (await n1.swarmctl(line.split(' '))).code === 0)
    const nodesAre = (wanted: RegExp) =>
      lab.until(`nodes are ${wanted}`, async () => {
        const format = '{{.Hostname}} {{.Status}} {{.ManagerStatus}} {{.SwarmdVersion}}'
        const lines = (await lab.manager.swarmctl(['node', 'ls', '--format', format])).stdout.trim().split('\n')
        return lines.length === 3 && lines.every((line) => wanted.test(line))
      })
    async function upgrade(): Promise<void> {
      for (const host of [n3, n2, n1]) await follow(host, commandsOf('Keep a way back', 3))
      await nodesAre(new RegExp(`Ready .* ${VERSION}\\+[0-9a-f]{8}`))
    }
    async function rowsOf(volume: string): Promise<string> {
      const { ID } = await lab.task(volume, ({ Status }) => Status.State === 'running')
      return await lab.swarmctl(`exec ${ID} cat /data/rows`)
    }

    const VOLUMES = ['stays', 'moves', 'returns']
    for (const volume of VOLUMES) {
      const pin = `--constraint node.hostname==n3`
      await lab.swarmctl(`service create -q --name ${volume} ${QUICK} ${pin} --mount src=${volume},dst=/data busybox`)
      await shell(n3, `echo before >${volumeDirectory(n3, volume)}/rows`)
      await lab.swarmctl(`service update --detach ${pin.replace(' ', '-rm ')} ${volume}`)
      await lab.volume(volume, ({ State }) => State === 'in use')
    }
    await lab.swarmctl('swarm update --snapshot-interval 10')
    const keeper = hosts.managers.at(-1)!
    await follow(keeper, commandsOf('Check that', 2))
    await upgrade()
    await succeeds('user create ci --role viewer')
    await lab.swarmctl('volume move moves n2')
    for (const node of ['n1', 'n3']) await lab.swarmctl(`volume move returns ${node}`)
    for (const volume of VOLUMES) {
      const host = volume === 'moves' ? n2 : n3
      await lab.runningOn(volume, host)
      await shell(host, `echo after >>${volumeDirectory(host, volume)}/rows`)
    }
    await lab.swarmctl(`service create -q --name later ${QUICK} busybox`)
    const { ID } = await lab.runningOn('stays', n3)

    await follow(n1, back(1))
    for (const host of hosts.managers) await follow(host, back(2))
    await follow(keeper, back(3))
    lab.manager = keeper
    const others = hosts.managers.filter((host) => host !== keeper)
    for (const host of others) await follow(host, back(4))
    await nodesAre(/Ready/)
    for (const host of others) await follow(keeper, back(5), { NODE: host.name })
    for (const host of hosts.workers) await follow(host, back(6))
    const said = builtVersion(programs).version.replace('+', '\\+')
    await nodesAre(new RegExp(`^(n[1-${managers}] Ready \\w+|n[^1-${managers}] Ready ) ${said}$`))
    for (const volume of VOLUMES) t.equal(await rowsOf(volume), 'before\nafter\n', volume)
    t.equal((await lab.runningOn('stays', n3)).ID, ID, 'a task from before the copy has run all the time')
    t.notMatch(await lab.swarmctl('service ls'), 'later')
    for (const volume of VOLUMES) await lab.swarmctl(`exec ${volume}.1 -- sh -c`, 'echo back >>/data/rows')

    await upgrade()
    await succeeds('user create ci --role viewer')
    await succeeds('volume check')
    for (const volume of VOLUMES) t.equal(await rowsOf(volume), 'before\nafter\nback\n', `${volume}, upgraded again`)
  })
}
