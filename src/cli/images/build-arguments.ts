// Turns the `build` of a service into a call of `docker build`. Each value is joined to its flag, so none can be taken for a flag.

import { isAbsolute, resolve } from 'node:path'
import { pipedSecret } from '../compose/convert-objects.ts'
import { isRemoteContext } from '../compose/load-build.ts'
import type { BuildModel, ComposeModel } from '../compose/model.ts'
import { ComposeError } from '../compose/node.ts'
import type { Environment } from '../line/flags.ts'
import { inheritedPath } from './builder.ts'

export interface BuildCall {
  readonly flags: readonly string[]
  readonly context: string
  /** the values of secrets, which as arguments would be visible in the process list */
  readonly environment: Environment
  /** the contents of secrets from pipes, because docker reads a secret's file anew for each step that mounts it */
  readonly files: readonly Buffer[]
  /** the Dockerfile's text, if it is passed on standard input */
  readonly dockerfile: string | undefined
}

/** @throws {ComposeError} */
export function buildArguments(
  stack: string,
  build: BuildModel,
  { secrets }: Pick<ComposeModel, 'secrets'>,
): BuildCall {
  const { dockerfile, dockerfile_inline: inline, directory, at } = build
  if (dockerfile !== undefined && inline !== undefined) {
    throw new ComposeError(at, 'build.dockerfile and build.dockerfile_inline conflict; only use one of them')
  }
  const located = (path: string): string => (isRemoteContext(path) ? path : resolve(directory, path))
  const context = located(build.context || '.')
  const file =
    dockerfile && (isRemoteContext(context) || isAbsolute(dockerfile) ? dockerfile : resolve(context, dockerfile))
  const environment: Record<string, string> = {}
  const files: Buffer[] = []
  const secretFlags = (build.secrets ?? []).map(({ source, id }, number) => {
    const secret = secrets.get(source)
    const variable = `SWARMCTL_BUILD_SECRET_${number}`
    if (secret?.fault) throw secret.fault
    if (secret?.value !== undefined) {
      environment[variable] = secret.value
      return csv(`id=${id}`, `env=${variable}`)
    }
    if (!secret?.file) {
      const problem = secret ? 'only the cluster has its value; give it a file or environment' : 'it is not defined'
      throw new ComposeError(at, `the build cannot use the secret ${source}: ${problem}`)
    }
    const piped = pipedSecret(stack, source, secret)
    if (!piped) return csv(`id=${id}`, `src=${secret.file}`)
    files.push(piped)
    return csv(`id=${id}`, `src=${inheritedPath(files.length - 1)}`)
  })
  const contexts = [...(build.additional_contexts ?? [])].map(([name, path]) => {
    if (!path.startsWith('service:')) return `${name}=${located(path)}`
    throw new ComposeError(at, `the build cannot use ${path} as a context: use a stage of the same Dockerfile`)
  })
  const flags = [
    ...each('file', inline === undefined ? file : '-'),
    ...each('target', build.target),
    ...each('build-arg', pairs(build.argValues)),
    ...each('label', pairs(build.labels)),
    ...each('secret', secretFlags),
    ...each(
      'ssh',
      [...(build.ssh ?? [])].map(([id, path]) => (path ? `${id}=${resolve(directory, path)}` : id)),
    ),
    ...each('build-context', contexts),
    ...each('cache-from', build.cache_from),
    ...each('cache-to', build.cache_to),
    ...each('no-cache-filter', build.no_cache_filter),
    ...each('add-host', build.extra_hosts),
    ...each('network', build.network),
    ...each('shm-size', build.shm_size),
    ...each('ulimit', build.ulimits),
    ...each('allow', [...(build.entitlements ?? []), ...(build.privileged ? ['security.insecure'] : [])]),
    ...(build.no_cache ? ['--no-cache'] : []),
    ...(build.pull ? ['--pull'] : []),
  ]
  if ([...flags, context, ...Object.values(environment)].some((word) => word.includes('\0'))) {
    throw new ComposeError(at, 'a value of build contains a zero byte')
  }
  return { flags, context, environment, files, dockerfile: inline }
}

function each(flag: string, values: string | readonly string[] | undefined): readonly string[] {
  return [values ?? []].flat().flatMap((value) => (value === '' ? [] : [`--${flag}=${value}`]))
}

function pairs(values: ReadonlyMap<string, string> | undefined): readonly string[] {
  return [...(values ?? [])].map(([name, value]) => `${name}=${value}`)
}

/** docker reads the value of --secret as a line of CSV. */
function csv(...fields: readonly string[]): string {
  return fields.map((field) => (/[",\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field)).join(',')
}
