// Runs the docker CLI, which knows BuildKit, .dockerignore and the user's logins. No shell is involved.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync } from 'node:fs'
import type { Readable, Writable } from 'node:stream'
import { errorMessage } from '../../lib/errors.ts'
import { openUnnamedFile } from '../../lib/files/unnamed-file.ts'
import { CliError } from '../line/cli-error.ts'
import type { Environment } from '../line/flags.ts'

export interface Builder {
  readonly environment: Environment
  readonly hasBuildx: boolean
  /** the engine's platform, such as `linux/amd64` */
  readonly platform: string
}

export interface DockerRun {
  readonly input?: string | undefined
  /** docker can read each at its `inheritedPath` */
  readonly files?: readonly Buffer[]
  /** receives all output as it arrives */
  readonly shown?: Writable | undefined
  /** reads stdout, which is then neither shown nor kept */
  readonly consume?: (stdout: Readable) => Promise<void>
}

export interface DockerResult {
  readonly isOk: boolean
  readonly stdout: string
  /** the end of stdout and stderr together */
  readonly output: string
}

interface Version {
  readonly Client?: { readonly Version?: string }
  readonly Server?: {
    readonly Os?: string
    readonly Arch?: string
    readonly Components?: readonly { Name?: string }[]
  } | null
}

interface Answer extends Version {
  readonly environment: Environment
  readonly output: string
}

const KEPT_CHARACTERS = 4 * 1024 * 1024
const STANDARD_STREAMS = ['pipe', 'pipe', 'pipe'] as const
/** From this major version on, the docker CLI can use BuildKit only through buildx. */
const FIRST_WITHOUT_BUILDKIT = 23
const BUILD_ON_MANAGER =
  'An admin can build on a manager: point docker at the cluster, with DOCKER_CONTEXT or DOCKER_HOST.'
const UNSELECTED: Environment = {
  DOCKER_HOST: undefined,
  DOCKER_TLS: undefined,
  DOCKER_TLS_VERIFY: undefined,
  DOCKER_CONTEXT: undefined,
}

/**
 * Finds the engine that `docker build` would use. Users also set DOCKER_HOST or a context to select the cluster. So if these point to a
 * swarmd, the build runs on this machine's engine instead, if there is one.
 * @param mayUseCluster whether the cluster lets the user build on a manager
 * @throws {CliError} if no engine answers
 */
export async function findBuilder(given: Environment, mayUseCluster: () => Promise<boolean>): Promise<Builder> {
  const selected = await askVersion(given)
  const local = isCluster(selected) ? await localEngine({ ...given, ...UNSELECTED }) : undefined
  const { Client, Server, environment, output } = local && (local.Server || !(await mayUseCluster())) ? local : selected
  if (!Server) {
    const advice = isCluster(selected) ? '' : `\n${BUILD_ON_MANAGER}`
    throw new CliError(`--build needs a Docker Engine to build on, and docker reaches none: ${output}${advice}`)
  }
  const hasBuildx = given.DOCKER_BUILDKIT !== '0' && (await runDocker(environment, ['buildx', 'version'])).isOk
  const hasOwnBuildKit = Number.parseInt(Client?.Version ?? '', 10) < FIRST_WITHOUT_BUILDKIT
  return {
    // Attestations are turned off: they contain the time of the build, and no node needs them.
    environment: {
      ...(hasOwnBuildKit && { DOCKER_BUILDKIT: '1' }),
      ...environment,
      BUILDX_NO_DEFAULT_ATTESTATIONS: '1',
    },
    hasBuildx,
    platform: `${Server.Os}/${Server.Arch}`,
  }
}

function isCluster({ Server }: Version): boolean {
  return Server?.Components?.some(({ Name }) => Name === 'swarmd') === true
}

/**
 * Colima, Docker Desktop and a rootless engine have contexts of their own. Tries those with a local socket: the current one, then
 * `default`, then the others. If none has an engine, returns the answer of `default`.
 */
async function localEngine(environment: Environment): Promise<Answer> {
  const { stdout } = await runDocker(environment, [
    'context',
    'ls',
    '--format',
    '{{.Current}} {{.Name}} {{.DockerEndpoint}}',
  ])
  const contexts = [...stdout.matchAll(/^(true|false) (\S+) (?:unix|npipe):/gm)]
  const named = (current: string) =>
    contexts.flatMap(([, isCurrent, name = '']) => (isCurrent === current ? [name] : []))
  const answers = new Map<string, Answer>()
  for (const name of new Set([...named('true'), 'default', ...named('false')])) {
    const answer = await askVersion({ ...environment, DOCKER_CONTEXT: name })
    if (answer.Server && !isCluster(answer)) return answer
    answers.set(name, answer)
  }
  return answers.get('default')!
}

async function askVersion(environment: Environment): Promise<Answer> {
  const { stdout, output } = await runDocker(environment, ['version', '--format', '{{json .}}'])
  const version = stdout.startsWith('{') ? (JSON.parse(stdout) as Version) : {}
  return { ...version, environment, output: output.replace(stdout, '').trim() }
}

/** @param index the position in `files` of a run */
export function inheritedPath(index: number): string {
  return `/dev/fd/${STANDARD_STREAMS.length + index}`
}

/** @throws {CliError} if docker cannot be started */
export async function runDocker(
  environment: Environment,
  words: readonly string[],
  { input = '', files = [], shown, consume }: DockerRun = {},
): Promise<DockerResult> {
  let [stdout, output] = ['', '']
  const descriptors = files.map(openUnnamedFile)
  try {
    const options = { env: environment, stdio: [...STANDARD_STREAMS, ...descriptors] }
    const child = spawn('docker', words, options) as ChildProcessWithoutNullStreams
    // docker may end before it has read its input; its exit code then says why.
    child.stdin.on('error', () => {}).end(input)
    for (const stream of consume ? [child.stderr] : [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        shown?.write(Buffer.from(text))
        if (shown) return
        output = (output + text).slice(-KEPT_CHARACTERS)
        if (stream === child.stdout) stdout = (stdout + text).slice(-KEPT_CHARACTERS)
      })
    }
    const [[code]] = await Promise.all([once(child, 'close') as Promise<[number | null]>, consume?.(child.stdout)])
    return { isOk: code === 0, stdout, output }
  } catch (error) {
    if (error instanceof CliError) throw error
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
    throw new CliError(
      `--build needs the docker CLI: ${isMissing ? 'there is no docker in PATH' : errorMessage(error)}`,
    )
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor)
  }
}

/**
 * @returns what docker prints
 * @throws {CliError} with docker's message
 */
export async function dockerOutput(
  { environment }: Builder,
  words: readonly string[],
  run?: DockerRun,
): Promise<string> {
  const { isOk, stdout, output } = await runDocker(environment, words, run)
  if (!isOk) throw new CliError(`docker ${words.slice(0, 2).join(' ')} failed: ${output.trim()}`)
  return stdout
}
