// Reads the contents of secrets. The API never returns them, but containers have them as files. So running containers
// are tried first. Secrets that no running container has are mounted into a temporary service.

import type { NodeJson, TaskJson } from '../../../../api/responses/docker-json.ts'
import type { SecretSpec } from '../../../../api/spec.ts'
import { sleep } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import { type ApiClient, type ExecState, orUndefined } from '../../../docker/client.ts'
import { CLUSTER_VIEW } from '../../../docker/cluster-view.ts'
import { CliError, ignoreCliError } from '../../../line/cli-error.ts'
import { frames, STDERR } from '../../../output/frames.ts'

const SERVICE = 'swarmctl-import'
const TASK_LABEL = 'com.docker.swarm.task.id'
const POLL_MS = 100
const START_MS = 60_000
const EXIT_MS = 5_000
/** The number of containers to try for each secret. If all of them fail, more containers would probably fail too. */
const TRIES = 3
const IMAGES_TRIED = 20

export interface ReadSecrets {
  /** The contents by name of the secret. */
  readonly contents: ReadonlyMap<string, Buffer>
  /** The reason why a secret could not be read, by name of the secret. */
  readonly unread: ReadonlyMap<string, string>
}

export interface SecretsToRead {
  readonly secrets: ReadonlyMap<string, Omit<SecretSpec, 'Data'>>
  /** The ids of the secrets, by name. */
  readonly ids: ReadonlyMap<string, string>
  readonly node: NodeJson | undefined
  /** The image of the temporary service. If it is undefined, `findImage` chooses one of the node's images. */
  readonly image: string | undefined
}

interface Container {
  readonly Id: string
  readonly Image: string
  readonly ImageID: string
  readonly Labels?: Readonly<Record<string, string>>
}

/** A file in a container. */
interface Place {
  readonly container: string
  readonly path: string
}

/** Reads the contents of the secrets. Secrets with a driver are skipped, because the driver stores their contents outside the cluster. */
export async function readSecrets(
  context: Context,
  client: ApiClient,
  { secrets, ids, node, image }: SecretsToRead,
): Promise<ReadSecrets> {
  const unread = new Map<string, string>()
  const contents = new Map<string, Buffer>()
  const wanted = [...secrets].filter(([, { Driver }]) => !Driver).map(([name]) => name)
  for (const name of wanted) {
    if (secrets.get(name)?.Templating) unread.set(name, 'it is a template, which tasks see filled in')
  }
  let missing: readonly string[] = wanted.filter((name) => !unread.has(name))
  if (missing.length === 0) return { contents, unread }
  const places = await placesOf(client)
  for (const name of missing) {
    for (const place of (places.get(ids.get(name) ?? '') ?? []).slice(0, TRIES)) {
      const data = await readFile(context, client, place).catch(ignoreCliError)
      if (!data) continue
      contents.set(name, data)
      break
    }
  }
  missing = missing.filter((name) => !contents.has(name))
  if (missing.length > 0) {
    try {
      const missingIds = new Map(missing.map((name) => [name, ids.get(name) ?? '']))
      const read = await readThroughService(context, client, missingIds, { node, image })
      for (const [name, data] of read) contents.set(name, data)
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode !== 1) throw error
      for (const name of missing) if (!contents.has(name)) unread.set(name, error.message)
    }
  }
  return { contents, unread }
}

/**
 * Finds the files of secrets in running containers, by id of the secret. The ids come from the tasks, because a
 * service's spec may already refer to a newer secret than its running tasks.
 */
async function placesOf(client: ApiClient): Promise<ReadonlyMap<string, readonly Place[]>> {
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', {
    filters: { 'desired-state': { running: true } },
  })
  const containers = await client.json<readonly Container[]>('GET', '/containers/json', {
    headers: CLUSTER_VIEW,
    filters: { label: { [TASK_LABEL]: true } },
  })
  const byTask = new Map(containers.map(({ Id, Labels = {} }) => [Labels[TASK_LABEL] ?? '', Id]))
  const places = new Map<string, Place[]>()
  for (const { ID, Spec } of tasks) {
    const container = byTask.get(ID)
    if (container === undefined) continue
    for (const { SecretID = '', File } of Spec?.ContainerSpec?.Secrets ?? []) {
      if (!File?.Name) continue
      const path = File.Name.startsWith('/') ? File.Name : `/run/secrets/${File.Name}`
      places.set(SecretID, [...(places.get(SecretID) ?? []), { container, path }])
    }
  }
  return places
}

/** @throws {CliError} if the container lacks `cat` or the file */
async function readFile(context: Context, client: ApiClient, { container, path }: Place): Promise<Buffer> {
  const { Id } = await client.json<{ readonly Id: string }>('POST', `/containers/${container}/exec`, {
    headers: CLUSTER_VIEW,
    body: { AttachStdout: true, AttachStderr: true, User: '0', Cmd: ['cat', path] },
  })
  const connection = await client.hijack('POST', `/exec/${Id}/start`, {
    headers: CLUSTER_VIEW,
    body: { Detach: false, Tty: false },
  })
  const out: Buffer[] = []
  const errors: Buffer[] = []
  try {
    connection.end()
    for await (const { stream, line } of frames(connection)) (stream === STDERR ? errors : out).push(line)
  } finally {
    connection.destroy()
  }
  const ExitCode = await exitCodeOf(context, client, Id)
  if (ExitCode === 0) return Buffer.concat(out)
  throw new CliError(Buffer.concat(errors).toString().trim() || `"cat" ended with ${ExitCode}`)
}

/** Waits for the exit code, which the engine reports shortly after the last byte of output. */
async function exitCodeOf(context: Context, client: ApiClient, exec: string): Promise<number | null> {
  const deadlineMs = context.clock.nowMs() + EXIT_MS
  for (;;) {
    const { Running, ExitCode } = await client.json<ExecState>('GET', `/exec/${exec}/json`, { headers: CLUSTER_VIEW })
    if (!Running || context.clock.nowMs() > deadlineMs) return ExitCode
    await sleep(context.clock, POLL_MS)
  }
}

/**
 * @param secrets the ids of the secrets, by name
 * @throws {CliError} if the task of the temporary service does not start
 */
async function readThroughService(
  context: Context,
  client: ApiClient,
  secrets: ReadonlyMap<string, string>,
  { node, image }: Pick<SecretsToRead, 'node' | 'image'>,
): Promise<ReadonlyMap<string, Buffer>> {
  if (!node) throw new CliError('this node is not in the list of nodes')
  if (node.Spec.Availability !== 'active') {
    throw new CliError(
      `no running container here has it, and this node takes no tasks (availability ${node.Spec.Availability}). Make it active for as long as the import takes`,
    )
  }
  const Image = image ?? (await findImage(client))
  // A leftover temporary service is removed first, because an earlier import may have been killed before it could do so.
  await removeService(client)
  const files = [...secrets.keys()].map((name, i) => ({ name, file: `${i}` }))
  const body = {
    Name: SERVICE,
    TaskTemplate: {
      ContainerSpec: {
        Image,
        // `cat` waits for input, which keeps the container running. The same program later reads the secrets.
        Command: ['cat'],
        OpenStdin: true,
        User: '0',
        StopSignal: 'SIGKILL',
        Secrets: files.map(({ name, file }) => ({
          SecretID: secrets.get(name),
          SecretName: name,
          File: { Name: file, UID: '0', GID: '0', Mode: 0o400 },
        })),
      },
      Placement: { Constraints: [`node.id == ${node.ID}`] },
      RestartPolicy: { Condition: 'none' },
    },
    Mode: { Replicated: { Replicas: 1 } },
  }
  const contents = new Map<string, Buffer>()
  const stopped = untilStopped(context)
  try {
    await client.text('POST', '/services/create', { body })
    const container = await containerOf(context, client, stopped.signal)
    for (const { name, file } of files) {
      contents.set(name, await readFile(context, client, { container, path: `/run/secrets/${file}` }))
    }
  } finally {
    await removeService(client)
    stopped.end()
  }
  return contents
}

/**
 * `signal` aborts when a signal or Ctrl-C asks this process to end, so that the temporary service can be removed first.
 * `end` stops listening to the signals.
 */
function untilStopped(context: Context): { readonly signal: AbortSignal; end(): void } {
  const controller = new AbortController()
  const abort = () => controller.abort()
  const signals = ['SIGTERM', 'SIGHUP'] as const
  for (const name of signals) process.once(name, abort)
  return {
    signal: AbortSignal.any([controller.signal, context.interrupted()]),
    end: () => {
      for (const name of signals) process.off(name, abort)
    },
  }
}

async function removeService(client: ApiClient): Promise<void> {
  await orUndefined(client.text('DELETE', `/services/${SERVICE}`))
}

async function containerOf(context: Context, client: ApiClient, stopped: AbortSignal): Promise<string> {
  const deadlineMs = context.clock.nowMs() + START_MS
  for (;;) {
    if (stopped.aborted) throw new CliError('', 130)
    const [task] = await client.json<readonly TaskJson[]>('GET', '/tasks', {
      filters: { service: { [SERVICE]: true } },
    })
    const { State = 'new', Err = '', Message = '', ContainerStatus } = task?.Status ?? {}
    if (State === 'running' && ContainerStatus?.ContainerID) return ContainerStatus.ContainerID
    const hasEnded = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned', 'remove'].includes(State)
    if (hasEnded || context.clock.nowMs() > deadlineMs) {
      throw new CliError(`the task that was to read it is ${State}: ${Err || Message}`)
    }
    await sleep(context.clock, POLL_MS, stopped)
  }
}

async function findImage(client: ApiClient): Promise<string> {
  const images = await client.json<readonly { readonly Id: string; readonly Size: number }[]>('GET', '/images/json')
  // Small images are tried first, because they often contain only a shell and basic tools.
  for (const { Id } of images.toSorted((a, b) => a.Size - b.Size).slice(0, IMAGES_TRIED)) {
    if (await hasCat(client, Id)) return Id
  }
  throw new CliError(
    'no running container here has it, and no image on this node has the program "cat", with which it could be read: name one with --image',
  )
}

/** Looks for `cat` in a container that is created but not started. */
async function hasCat(client: ApiClient, image: string): Promise<boolean> {
  const { Id } = await client.json<{ readonly Id: string }>('POST', '/containers/create', {
    body: { Image: image, Cmd: ['cat'] },
  })
  try {
    for (const path of ['/bin/cat', '/usr/bin/cat']) {
      const found = await client
        .stream('HEAD', `/containers/${Id}/archive`, { query: { path } })
        .then((response) => response.resume(), ignoreCliError)
      if (found) return true
    }
    return false
  } finally {
    await client.text('DELETE', `/containers/${Id}`, { query: { force: '1', v: '1' } })
  }
}
