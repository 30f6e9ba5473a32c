/** For tests that change the cluster itself: they begin with a new one and remove it at the end. */
import { callApi } from '../../../lab/engine-api.ts'
import type { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from './cluster.ts'
import { sharedLab, type TestFile } from './shared-lab.ts'
import { taskContainers } from './workload.ts'

/** The shared lab without any cluster, also at the end of the test. */
export async function bareLab(t: TestFile): Promise<Lab> {
  const lab = await sharedLab(t)
  await leaveAll(lab)
  await Promise.all(lab.hosts.map(removeVolumes))
  t.teardown(async () => {
    await leaveAll(lab)
    await requireNoTasks(lab)
  })
  return lab
}

/** A new cluster on the shared lab. Hosts that are not named are managers. Each node costs time, and a manager the most. */
export async function freshCluster(
  t: TestFile,
  options: { readonly workers?: readonly string[]; readonly outside?: readonly string[] } = {},
): Promise<Cluster> {
  const { workers = [], outside = [] } = options
  return Cluster.form(await bareLab(t), 'swarmd', ({ name, role }) => {
    if (outside.includes(name)) return 'outside'
    return workers.includes(name) ? 'worker' : role
  })
}

/** One after another, because each leaving manager needs the remaining ones. */
export async function leaveAll(lab: Lab): Promise<void> {
  for (const host of lab.hosts) await leave(host)
}

/** A task waits for the node that has its volume, also if an earlier file has left that there. */
async function removeVolumes(host: LabHost): Promise<void> {
  const { stdout } = await host.docker(['volume', 'ls', '-q', '--filter=dangling=true', '--filter=driver=local'], {
    to: 'engine',
  })
  const names = stdout.split('\n').filter(Boolean)
  if (names.length > 0) await host.docker(['volume', 'rm', ...names], { to: 'engine' })
}

/** A container that stays would fail whichever file gets the lab next. */
async function requireNoTasks(lab: Lab): Promise<void> {
  for (const host of lab.hosts) {
    const left = await taskContainers(host)
    if (left.length > 0) throw new Error(`${host.name} has left its cluster, but still runs tasks: ${left.join(', ')}`)
  }
}

async function leave(host: LabHost): Promise<void> {
  await host.boot()
  const socket = host.paths.swarmdSocket
  const info = JSON.parse((await callApi(socket, { path: '/info' })).body) as { Swarm: { LocalNodeState: string } }
  if (info.Swarm.LocalNodeState === 'inactive') return
  const left = await callApi(socket, { method: 'POST', path: '/swarm/leave?force=1' })
  if (left.status >= 400) throw new Error(`${host.name} could not leave: ${left.status} ${left.body}`)
}
