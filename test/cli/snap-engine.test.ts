// A Docker Engine from a snap. snapd needs a booted system and its store, so scripts stand for the programs of such a host.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { readFacts } from '../../src/cli/commands/cluster/hosts/host-facts.ts'
import type { HostShell } from '../../src/cli/commands/cluster/hosts/host-shell.ts'
import { hostWarnings } from '../../src/cli/commands/cluster/setup/check-hosts.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { nodeDescription } from '../../src/worker/docker/describe-engine.ts'
import { SmallCluster } from '../manager/support/small-cluster.ts'

t.test('the checks of a host warn of a snap, and see the Swarm of its engine', async (t) => {
  const cluster = await SmallCluster.start()
  t.teardown(() => cluster.stop())
  const PATH = t.testdir()
  const factsWith = (unit: string) => {
    const programs = {
      sed: 'exec /bin/sed "$@"',
      timeout: 'shift; exec "$@"',
      dockerd: '',
      docker: 'echo active',
      systemctl: `case " $* " in *" ${unit} "*) ;; *) exit 3 ;; esac`,
    }
    for (const [name, text] of Object.entries(programs))
      writeFileSync(join(PATH, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
    const run = async (script: string) => execFileSync('/bin/sh', ['-c', script], { env: { PATH }, encoding: 'utf8' })
    return readFacts({ login: 'root@n1', run } as HostShell, cluster.clock)
  }
  const snap = await factsWith('snap.docker.dockerd')
  t.match(hostWarnings(snap), [/^root@n1: it has a Docker Engine from a snap.*deletes them.*install docker.io/])
  t.equal(snap.engine?.isInSwarm, true)
  t.same(hostWarnings(await factsWith('docker')), [])
})

t.test('status has a hint while a node reports the engine of a snap', async (t) => {
  const cluster = await SmallCluster.start()
  t.teardown(() => cluster.stop())
  const hintsWith = async (DockerRootDir: string, OperatingSystem: string) => {
    const machine = { Name: 'n2', OSType: 'linux', Architecture: 'x86_64', NCPU: 1, MemTotal: 1e9 }
    const engine = { ServerVersion: '28.1.1', Labels: null, Plugins: null, DockerRootDir, OperatingSystem }
    await cluster.changeNode('n2', () => ({ description: nodeDescription({ ...machine, ...engine }) }))
    const facts = { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
    const { Hints = [] } = atOnce(clusterStatus(cluster.store, facts))
    return Hints.filter(({ Summary }) => Summary.includes('from a snap')).map(({ Command }) => Command)
  }
  const drain = ['swarmctl node update --availability drain n2']
  t.same(await hintsWith('/var/snap/docker/common/var-lib-docker', 'Ubuntu 24.04 LTS'), drain)
  t.same(await hintsWith('/mnt/docker', 'Ubuntu Core 22'), drain)
  t.same(await hintsWith('/var/lib/docker', 'Ubuntu 24.04 LTS'), [])
})
