// The commands of `swarmctl service`.

import { hasCredentials } from '../../../api/images/registry-login.ts'
import type { NetworkJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { pullPolicy } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { cut, parseUint } from '../../../lib/go-text/strconv.ts'
import type { Command, Context } from '../../command.ts'
import { type ApiClient, ignoreDaemonError, orUndefined } from '../../docker/client.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { CliError, orExplain } from '../../line/cli-error.ts'
import { type Flags, inspectFormatFlag, prettyFlag, taskListFlags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { readBytes } from '../../line/text-file.ts'
import { inspect } from '../../output/inspect.ts'
import { serviceShape } from '../../output/shapes/swarm.ts'
import { isNamed, logsWords, orEngineCommands } from '../engine-commands.ts'
import { type LastWarnings, printOrDefer, withLastWarnings } from '../last-warnings.ts'
import { serviceRebalanceCommand } from '../rebalance.ts'
import { removeAll } from '../shared.ts'
import { bareTagStarts } from './bare-tag-starts.ts'
import { createSpec } from './create-spec.ts'
import { createFlags, detachFlag, quietProgressFlag, updateCommandFlags } from './flags.ts'
import { resolveImage } from './image-digest.ts'
import { listTasks, serviceListCommand } from './listing.ts'
import { logs } from './logs.ts'
import { logsFlags } from './logs-flags.ts'
import { prettyService } from './pretty.ts'
import { pruneLogsCommand } from './prune-logs.ts'
import { Removals } from './removals.ts'
import { resolveNames } from './resolve.ts'
import { updateSpec } from './update-spec.ts'
import { parseEnvFile } from './values.ts'
import { waitForService } from './wait.ts'

const OPERANDS_ONE = { min: 1, max: 1 }
const OPERANDS_SOME = { min: 1, max: undefined }

function readEnvFiles(context: Context, flags: Flags): string[] {
  return flags
    .list('env-file')
    .flatMap((name) => orExplain(() => parseEnvFile(name, readBytes(name), context.environment)))
}

async function create(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const variables = readEnvFiles(context, flags)
  const client = await context.client()
  const resolved = await resolveNames(client, flags)
  const wanted = orExplain(() => createSpec(flags, operands, resolved, variables))
  const auth = flags.on('with-registry-auth') ? await registryAuth(context, operands[0]!) : ''
  const { spec, warning } = await resolveImage(context, client, wanted, {
    query: !flags.on('no-resolve-image'),
    registryAuth: auth,
  })
  const request = { body: spec, headers: auth === '' ? {} : { 'X-Registry-Auth': auth } }
  const answer = await client.json<{ ID: string; Warnings?: string[] | null }>('POST', '/services/create', request)
  printWarnings(context, [...(answer.Warnings ?? []), ...(warning ? [warning] : [])])
  context.stdout.write(`${answer.ID}\n`)
  if (!flags.on('detach')) await waitForService(context, answer.ID, { quiet: flags.on('quiet'), isNew: true })
}

function printWarnings(context: Context, warnings: readonly string[]): void {
  for (const warning of warnings) context.stderr.write(`${warning}\n`)
}

const servicePath = (ref: string) => `/services/${encodeURIComponent(ref)}`

interface UpdateOptions {
  readonly auth?: string
  readonly registryAuthFrom?: 'spec'
  readonly rollback?: boolean
  readonly last?: LastWarnings
}

async function postUpdate(
  context: Context,
  client: ApiClient,
  service: ServiceJson,
  spec: ServiceSpec,
  options: UpdateOptions,
): Promise<void> {
  const answer = await client.json<{ Warnings?: string[] | null } | null>('POST', `/services/${service.ID}/update`, {
    query: {
      version: String(service.Version?.Index ?? 0),
      registryAuthFrom: options.registryAuthFrom,
      rollback: options.rollback ? 'previous' : undefined,
    },
    body: spec,
    headers: options.auth ? { 'X-Registry-Auth': options.auth } : {},
  })
  printOrDefer(context, service.Spec.Name ?? '', answer?.Warnings ?? [], options.last)
}

async function update(context: Context, flags: Flags, operands: readonly string[], last: LastWarnings): Promise<void> {
  const ref = operands[0]!
  const client = await context.client()
  const service = await client.json<ServiceJson>('GET', servicePath(ref))
  const rollback = flags.on('rollback')
  if (rollback && flags.names().some((name) => !['rollback', 'detach', 'quiet'].includes(name))) {
    throw new CliError('other flags may not be combined with --rollback')
  }
  const resolved = await resolveNames(client, flags)
  const removals = new Removals(flags)
  const changed = orExplain(() => updateSpec(service.Spec, flags, resolved, removals))
  printWarnings(context, removals.warnings())
  const image = changed.TaskTemplate?.ContainerSpec?.Image ?? ''
  const auth = flags.on('with-registry-auth') ? await registryAuth(context, image) : ''
  const query = !flags.on('no-resolve-image')
  const { spec, warning } = flags.changed('image')
    ? await resolveImage(context, client, changed, { query, registryAuth: auth, deployed: service.Spec })
    : { spec: changed, warning: hasCredentials(auth) && query ? await unpinnedWarning(client, changed) : undefined }
  await postUpdate(context, client, service, spec, {
    rollback,
    last,
    ...(auth === '' ? { registryAuthFrom: 'spec' } : { auth }),
  })
  if (warning) printWarnings(context, [warning])
  context.stdout.write(`${ref}\n`)
  if (!flags.on('detach'))
    await waitForService(context, ref, { quiet: flags.on('quiet'), rollbackWanted: rollback, replaced: service.Spec })
}

/** This command does not pin the image by itself, because some users rely on `--force` pulling a bare tag again. */
async function unpinnedWarning(client: ApiClient, spec: ServiceSpec): Promise<string | undefined> {
  if (pullPolicy(spec.Labels) !== 'always' || !(await bareTagStarts(client, spec))?.isRejected) return undefined
  const image = spec.TaskTemplate?.ContainerSpec?.Image
  return `image ${image} has no digest, so no other node can get it once this login has expired. To pin it, repeat this command with --image ${image}`
}

async function rollback(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const ref = operands[0]!
  const client = await context.client()
  const service = await client.json<ServiceJson>('GET', servicePath(ref))
  await postUpdate(context, client, service, service.Spec, { rollback: true })
  context.stdout.write(`${ref}\n`)
  if (!flags.on('detach'))
    await waitForService(context, ref, { quiet: flags.on('quiet'), rollbackWanted: true, replaced: service.Spec })
}

async function scale(context: Context, flags: Flags, operands: readonly string[], last: LastWarnings): Promise<void> {
  const pairs = operands.map((operand) => {
    const { before: ref, after: count, found } = cut(operand, '=')
    if (found && ref !== '' && count !== '') return { ref, count }
    throw new CliError(
      `invalid scale specifier '${operand}'.\nSee '${context.commandPath} --help'.\n\nUsage:  ${context.commandPath} SERVICE=REPLICAS [SERVICE=REPLICAS...]\n\nScale one or multiple replicated services`,
    )
  })
  const client = await context.client()
  const errors: string[] = []
  const scaled: { readonly ref: string; readonly isScaledToZero: boolean }[] = []
  let exitCode = 1
  for (const { ref, count } of pairs) {
    try {
      const replicas = scaleCount(count)
      const service = await client.json<ServiceJson>('GET', servicePath(ref))
      await postUpdate(context, client, service, scaledSpec(service.Spec, replicas), { last })
      context.stdout.write(`${ref} scaled to ${replicas}\n`)
      scaled.push({ ref, isScaledToZero: replicas === 0 })
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      errors.push(`${ref}: ${error.message}`)
    }
  }
  if (!flags.on('detach')) {
    for (const { ref, isScaledToZero } of scaled) {
      try {
        await waitForService(context, ref, { quiet: false, isScaledToZero })
      } catch (error) {
        if (!(error instanceof CliError)) throw error
        errors.push(`${ref}: ${error.message}`)
        exitCode = Math.max(exitCode, error.exitCode)
      }
    }
  }
  if (errors.length > 0) throw new CliError(errors.join('\n'), exitCode)
}

function scaleCount(text: string): number {
  try {
    return parseUint(text)
  } catch (error) {
    throw new CliError(`invalid replicas value ${text}: ${errorMessage(error)}`)
  }
}

function scaledSpec(spec: ServiceSpec, replicas: number): ServiceSpec {
  const mode = spec.Mode ?? {}
  if (mode.Replicated) return { ...spec, Mode: { ...mode, Replicated: { ...mode.Replicated, Replicas: replicas } } }
  if (mode.ReplicatedJob) {
    return { ...spec, Mode: { ...mode, ReplicatedJob: { ...mode.ReplicatedJob, TotalCompletions: replicas } } }
  }
  throw new CliError('scale can only be used with replicated or replicated-job mode')
}

async function inspectServices(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  if (flags.on('pretty') && flags.text('format') !== '') {
    throw new CliError('--format is incompatible with human friendly format')
  }
  const client = await context.client()
  const fetch = async (ref: string) => {
    const text = await orUndefined(client.text('GET', servicePath(ref), { query: { insertDefaults: 'true' } }))
    if (text === undefined) throw new CliError(`Error: no such service: ${ref}`)
    return text
  }
  const format = flags.on('pretty') ? 'pretty' : flags.text('format') || (context.config.serviceInspectFormat ?? '')
  if (format.startsWith('pretty') && format !== 'pretty') {
    throw new CliError('Cannot supply extra formatting options to the pretty template')
  }
  if (format !== 'pretty') {
    await inspect(context, { refs: operands, format, shape: serviceShape, layout: 'client', fetch })
    return
  }
  for (const ref of operands) {
    const service = JSON.parse(await fetch(ref)) as ServiceJson
    const names = await networkNames(client, service)
    context.stdout.write(`${prettyService(service, names, context.clock.wallMs())}\n`)
  }
}

async function networkNames(client: ApiClient, service: ServiceJson): Promise<Map<string, string>> {
  const names = new Map<string, string>()
  for (const { Target = '' } of service.Spec.TaskTemplate?.Networks ?? []) {
    // The network may have been removed. In this case --pretty does not show it.
    const query = { scope: 'swarm' }
    const network = await client.json<NetworkJson>('GET', `/networks/${Target}`, { query }).catch(ignoreDaemonError)
    if (network) names.set(network.Id, network.Name)
  }
  return names
}

export const logsCommand: Command = {
  name: 'logs',
  usage: '[OPTIONS] SERVICE|TASK',
  summary: 'Fetch the logs of a service or task',
  examples: `  swarmctl service logs -f --tail 20 web
  swarmctl service logs --since 10m --timestamps web.2
  swarmctl service logs -i --grep 'error|timeout' web`,
  flags: logsFlags,
  operands: OPERANDS_ONE,
  completeOperand: 'service',
  run: (context, flags, operands) =>
    orEngineCommands(
      context,
      () => logs(context, flags, operands),
      () => ({ isMeant: isNamed(operands[0] ?? ''), wordsFor: logsWords(flags) }),
    ),
}

export const serviceCommands: readonly Command[] = [
  {
    name: 'create',
    usage: '[OPTIONS] IMAGE [COMMAND] [ARG...]',
    summary: 'Create a new service',
    examples: `  ${PROGRAM} service create --name web --replicas 3 -p 8080:80 nginx\n  ${PROGRAM} service create --mode global --mount type=bind,src=/,dst=/h busybox\n  ${PROGRAM} service create -p 127.0.0.1:8080:80 nginx\n  ${PROGRAM} service create --network name=net,ip=10.0.9.10 nginx`,
    flags: createFlags,
    operands: OPERANDS_SOME,
    stopAtOperand: true,
    run: create,
  },
  {
    name: 'inspect',
    usage: '[OPTIONS] SERVICE [SERVICE...]',
    summary: 'Display detailed information on one or more services',
    examples: `  swarmctl service inspect --pretty web
  swarmctl service inspect --format '{{json .Spec.Labels}}' web`,
    flags: [inspectFormatFlag, prettyFlag],
    operands: OPERANDS_SOME,
    completeOperand: 'service',
    run: inspectServices,
  },
  logsCommand,
  pruneLogsCommand,
  serviceListCommand,
  {
    name: 'ps',
    usage: '[OPTIONS] SERVICE [SERVICE...]',
    summary: 'List the tasks of one or more services',
    examples: `  swarmctl service ps web
  swarmctl service ps --no-trunc --filter desired-state=running web`,
    flags: taskListFlags,
    operands: OPERANDS_SOME,
    completeOperand: 'service',
    run: listTasks,
  },
  serviceRebalanceCommand,
  {
    name: 'rm',
    aliases: ['remove'],
    usage: 'SERVICE [SERVICE...]',
    summary: 'Remove one or more services',
    examples: '  swarmctl service rm web api',
    flags: [],
    operands: OPERANDS_SOME,
    completeOperand: 'service',
    run: (context, _flags, operands) => removeAll(context, operands, 'services'),
  },
  {
    name: 'rollback',
    usage: '[OPTIONS] SERVICE',
    summary: "Revert changes to a service's configuration",
    examples: '  swarmctl service rollback web',
    flags: [detachFlag, quietProgressFlag],
    operands: OPERANDS_ONE,
    completeOperand: 'service',
    run: rollback,
  },
  {
    name: 'scale',
    usage: 'SERVICE=REPLICAS [SERVICE=REPLICAS...]',
    summary: 'Scale one or multiple replicated services',
    examples: '  swarmctl service scale web=5 worker=2',
    flags: [detachFlag],
    operands: OPERANDS_SOME,
    completeOperand: 'service',
    run: (context, flags, operands) => withLastWarnings(context, (last) => scale(context, flags, operands, last)),
  },
  {
    name: 'update',
    usage: '[OPTIONS] SERVICE',
    summary: 'Update a service',
    examples: `  ${PROGRAM} service update --image nginx:1.27 web\n  ${PROGRAM} service update --env-add KEY=value --publish-rm 8080 web`,
    flags: updateCommandFlags,
    operands: OPERANDS_ONE,
    completeOperand: 'service',
    run: (context, flags, operands) => withLastWarnings(context, (last) => update(context, flags, operands, last)),
  },
]
