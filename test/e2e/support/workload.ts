/** A service that runs during faults, and its containers on the engines. */
import { callApi } from '../../../lab/engine-api.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { Cluster } from './cluster.ts'
import { waitFor } from './wait-for.ts'

export interface TaskJson {
  readonly ID: string
  readonly CreatedAt: string
  readonly NodeID: string
  readonly Slot: number
  readonly DesiredState: string
  readonly Status: {
    readonly State: string
    readonly Message?: string
    readonly Err?: string
    readonly ContainerStatus?: { readonly ContainerID?: string; readonly ExitCode?: number }
  }
}

/** All running containers of tasks on a host's engine, with their start times. */
export async function taskContainers(host: LabHost): Promise<readonly string[]> {
  if (!host.process('engine')) return []
  const get = (path: string) => callApi(host.paths.engineSocket, { path })
  const filters = encodeURIComponent(JSON.stringify({ label: ['com.docker.swarm.task.id'], status: ['running'] }))
  const listed = JSON.parse((await get(`/containers/json?filters=${filters}`)).body) as readonly { Id: string }[]
  const lines: string[] = []
  for (const { Id } of listed) {
    const { status, body } = await get(`/containers/${Id}/json`)
    if (status !== 404) lines.push(`${Id} ${(JSON.parse(body) as { State: { StartedAt: string } }).State.StartedAt}`)
  }
  return lines.toSorted()
}

export function tasksOf(cluster: Cluster, asked: LabHost, service: string): Promise<readonly TaskJson[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: [service] }))
  return cluster.api<readonly TaskJson[]>(asked, 'GET', `/tasks?filters=${filters}`)
}

export const wantedTasks = (list: readonly TaskJson[]): readonly TaskJson[] =>
  list.filter((task) => task.DesiredState === 'running')

/**
 * Waits until a service has `replicas` running tasks, none of them in `earlier`. For many tasks on busy hosts, call this before
 * `settled`, because it needs fewer requests.
 */
export function running(
  cluster: Cluster,
  asked: LabHost,
  service: string,
  replicas: number,
  deadlineMs: number,
  earlier: readonly TaskJson[] = [],
): Promise<readonly TaskJson[]> {
  const gone = new Set(earlier.map((task) => task.ID))
  return waitFor(
    `${replicas} tasks of ${service} run`,
    async () => {
      const list = wantedTasks(await tasksOf(cluster, asked, service))
      const found = list.filter(({ ID, Status }) => Status.State === 'running' && !gone.has(ID))
      return [list, found].every((each) => each.length === replicas) && list
    },
    deadlineMs,
  )
}

/** Waits until the cluster's only service has exactly its `replicas` tasks, each with a running container, and no other container runs. */
export function settled(
  cluster: Cluster,
  asked: LabHost,
  service: string,
  replicas: number,
  deadlineMs: number,
): Promise<readonly TaskJson[]> {
  return cluster.waitFor(
    `${replicas} tasks of ${service} run, in containers that are there`,
    async () => {
      const list = wantedTasks(await tasksOf(cluster, asked, service))
      const there = (await Promise.all(cluster.lab.hosts.map(taskContainers))).flat()
      const found = list.filter(
        ({ Status }) =>
          Status.State === 'running' &&
          there.some((line) => line.startsWith(`${Status.ContainerStatus?.ContainerID} `)),
      )
      if ([list, found, there].every((each) => each.length === replicas)) return list
      const states = list.map(({ Status }) => [Status.State, Status.Err].filter(Boolean).join(': '))
      throw new Error(`the tasks are ${states.join(', ') || 'none'}; ${there.length} containers of tasks run`)
    },
    deadlineMs,
    asked,
  )
}

/** Ends one container on `host` with its engine's own command, without the cluster. @returns its task from `tasks` */
export async function byHand(
  host: LabHost,
  command: 'kill' | 'stop' | 'rm -f',
  tasks: readonly TaskJson[],
): Promise<TaskJson> {
  const [line = ''] = await taskContainers(host)
  const id = line.split(' ')[0] ?? ''
  const task = tasks.find(({ Status }) => Status.ContainerStatus?.ContainerID === id)
  if (!task) throw new Error(`${host.name} has no running container of these tasks`)
  const { code, stderr } = await host.docker([...command.split(' '), id])
  if (code !== 0) throw new Error(`docker ${command} on ${host.name}: ${stderr}`)
  return task
}

/** Sends SIGKILL to the processes of all tasks on a host with one command. @returns their number */
export async function killAllAtOnce(host: LabHost): Promise<number> {
  const ids = (await taskContainers(host)).map((line) => line.split(' ')[0] ?? '')
  if (ids.length === 0) return 0
  const pids = (await host.docker(['inspect', '-f', '{{.State.Pid}}', ...ids])).stdout.trim().split('\n')
  const { code, stderr } = await host.exec(['kill', '-9', ...pids])
  if (code !== 0) throw new Error(`kill on ${host.name}: ${stderr}`)
  return pids.length
}
