// `swarmctl stack watch`: deploys, then syncs changed files to the tasks and prints the logs, until Ctrl-C.

import { setMaxListeners } from 'node:events'
import { LIMITS } from '../../../../api/limits.ts'
import type { WhoamiJson } from '../../../../api/rbac/user-json.ts'
import type { InfoJson } from '../../../../api/responses/docker-json.ts'
import { Scope } from '../../../../lib/async/scope.ts'
import { formatTime, sleep } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import { scopedName } from '../../../compose/names.ts'
import { DEVELOP_REASON } from '../../../compose/service-keys.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { orUndefined } from '../../../docker/client.ts'
import { BROKEN_PIPE, CliError } from '../../../line/cli-error.ts'
import { Flags } from '../../../line/flags.ts'
import { forgetNamedPipes } from '../../../line/text-file.ts'
import { readCompose } from '../compose-input.ts'
import { deployStack, requireManager } from '../deploy.ts'
import { chosen } from '../desired-stack.ts'
import { checkStackName, stackServices } from '../stack-objects.ts'
import { type FileChange, FileWatcher } from './file-watcher.ts'
import { readRules } from './read-rules.ts'
import { type Deploy, Redeployer } from './redeployer.ts'
import { ServiceSync } from './service-sync.ts'
import { StackLogs } from './stack-logs.ts'
import { StackTasks } from './stack-tasks.ts'
import { requireSyncSize } from './sync-batch.ts'
import { lineStream, localPaths, problemOf, WatchOutput } from './watch-output.ts'
import { concerns, looksInto, reactionsTo, type WatchRule } from './watch-rule.ts'

/** Poll interval for tasks: a new task gets its files within this time. File changes are synced without this delay. */
const LOOK_MS = 500

interface Setup {
  readonly context: Context
  readonly flags: Flags
  readonly client: ApiClient
  readonly output: WatchOutput
  readonly stack: string
  /** the services that the user has named, or else all services in the Compose files */
  readonly services: readonly string[]
  readonly isWholeStack: boolean
  /** whether any service of the files has `build` */
  readonly isBuilding: boolean
  readonly rules: readonly WatchRule[]
  readonly isAdmin: boolean
  readonly info: InfoJson & { readonly SystemTime?: string }
}

export async function watchStack(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  context.endWithReader(BROKEN_PIPE)
  const setup = await prepare(context, flags, operands)
  const { rules, output } = setup
  // The watch begins before the first build, so that no change during the build is missed.
  const watcher = new FileWatcher({
    paths: rules.map(({ path }) => path),
    concerns: (path) => rules.some((rule) => concerns(rule, path)),
    looksInto: (folder) => rules.some((rule) => looksInto(rule, folder)),
    maxFiles: LIMITS.watchedFiles,
    clock: context.clock,
    warn: output.warn,
  })
  const scope = new Scope(context.interrupted())
  // Each open request adds a listener to this signal, so Node's warning about many listeners is turned off.
  setMaxListeners(0, scope.signal)
  try {
    await new StackWatch(setup, scope).run(watcher)
  } finally {
    watcher.close()
    await scope.close()
  }
  output.say(`Stopped. Stack ${setup.stack} keeps running; synced files last until their tasks are replaced.`)
}

/** Checks everything that would prevent the watch from working, before anything is changed. */
async function prepare(context: Context, flags: Flags, [stack = '', ...only]: readonly string[]): Promise<Setup> {
  checkStackName(stack)
  if (flags.list('compose-file').some((names) => names.split(',').includes('-'))) {
    throw new CliError('the Compose file cannot come from stdin, because each deployment reads it again')
  }
  const output = new WatchOutput(context)
  const model = await readCompose(context, flags, { onWarning: () => {} })
  const services = only.length === 0 ? model.services : chosen(model, only)
  const rules = readRules(services, context.environment, output.warn)
  if (rules.length === 0) throw new CliError('nothing to watch: give a service rules in develop.watch')
  const client = await context.client()
  const isAdmin = await requireRights(client, stack, rules)
  const info = await requireManager(client)
  if (flags.on('no-up') && (await stackServices(client, stack)).length === 0) {
    throw new CliError(`nothing found in stack: ${stack}. Leave out --no-up to deploy it`)
  }
  const names = [...services.keys()]
  const isBuilding = [...model.services.values()].some(({ build }) => build)
  const isWholeStack = only.length === 0
  return { context, flags, client, output, stack, services: names, isWholeStack, isBuilding, rules, isAdmin, info }
}

/**
 * @returns whether the user is an admin
 * @throws {CliError}
 */
async function requireRights(client: ApiClient, stack: string, rules: readonly WatchRule[]): Promise<boolean> {
  const who = await orUndefined(client.json<WhoamiJson>('GET', '/swarmd/whoami'))
  if (!who || who.Role === 'admin') return true
  const refusal = (why: string): CliError => new CliError(`cannot watch stack ${stack}: ${why}`)
  if (who.Role !== 'deployer') throw refusal(`that needs the role deployer, and yours is ${who.Role}`)
  if (!who.AllStacks && !who.Stacks.includes(stack)) throw refusal('it is not one of your stacks')
  const privileged = rules.find(({ exec }) => exec?.Privileged)
  if (privileged) throw refusal(`only admins may run the privileged command of ${privileged.service}`)
  return false
}

class StackWatch {
  readonly #setup: Setup
  readonly #scope: Scope
  readonly #syncs: ReadonlyMap<string, ServiceSync>
  readonly #redeployer: Redeployer

  constructor(setup: Setup, scope: Scope) {
    const { context, flags, client, isAdmin, output, stack, services } = setup
    this.#setup = setup
    this.#scope = scope
    const options = { access: { client, isAdmin, signal: scope.signal }, scope, clock: context.clock, output }
    this.#syncs = new Map(services.map((service) => [service, new ServiceSync(service, options)]))
    this.#redeployer = new Redeployer({
      client,
      stack,
      scope,
      output,
      required: flags.on('no-up') ? [] : services,
      deploy: (some, signal) => this.#deploy(some, signal),
      onRebuild: (service) => this.#syncs.get(service)?.rebuilds(),
    })
  }

  async run(watcher: FileWatcher): Promise<void> {
    const { flags, rules, services, output } = this.#setup
    const initial = reactionsTo(
      rules.filter(({ hasInitialSync }) => hasInitialSync),
      watcher.found,
    )
    for (const { copies } of initial) requireSyncSize(copies)
    output.say(`Watching ${localPaths([...new Set(rules.map(({ path }) => path))])}. Press Ctrl-C to stop.`)
    for (const { service, copies } of initial) this.#syncs.get(service)?.copy(copies)
    if (!flags.on('no-up')) this.#redeployer.want(services.map((service) => [service, 'deploy']))
    this.#scope.spawn('tasks', (signal) => this.#followTasks(signal))
    this.#scope.spawn('files', async (signal) => {
      for await (const changes of watcher.changes(signal)) this.#react(changes)
    })
    await this.#scope.wait()
  }

  #react(changes: readonly FileChange[]): void {
    const deploys: (readonly [string, Deploy])[] = []
    for (const { service, copies, deploy } of reactionsTo(this.#setup.rules, changes)) {
      this.#syncs.get(service)?.copy(copies)
      if (deploy) {
        this.#setup.output.say(`${service}: ${deploy.action} for ${localPaths(deploy.causes)}`)
        deploys.push([service, deploy.action])
      } else if (this.#redeployer.isMissing(service)) deploys.push([service, 'deploy'])
    }
    this.#redeployer.want(deploys)
  }

  async #followTasks(signal: AbortSignal): Promise<void> {
    const { context, client, stack, services, isWholeStack, output, info } = this.#setup
    const tasks = new StackTasks(client, stack)
    const since = info.SystemTime ?? formatTime(context.clock.wallMs())
    const logs = new StackLogs({ context, client, scope: this.#scope, output, since })
    const names = new Set(services.map((service) => scopedName(stack, service)))
    let lastProblem = ''
    while (!signal.aborted) {
      try {
        const found = new Map((await tasks.list(signal)).map((one) => [one.service.Spec.Name ?? '', one]))
        for (const [name, { withLogs }] of found)
          if (isWholeStack || names.has(name)) for (const task of withLogs) logs.follow(task)
        for (const [service, sync] of this.#syncs) sync.setTasks(found.get(scopedName(stack, service))?.tasks ?? [])
        lastProblem = ''
      } catch (error) {
        if (signal.aborted) return
        const problem = problemOf(error)
        if (problem !== lastProblem) output.warn(`cannot list the tasks, will try again: ${problem}`)
        lastProblem = problem
      }
      await sleep(context.clock, LOOK_MS, signal)
    }
  }

  /** Runs `stack deploy` without a terminal, because its progress bars would overwrite the logs. */
  #deploy(some: readonly string[], signal: AbortSignal): Promise<void> {
    forgetNamedPipes()
    const { context, flags, output, stack, services, isWholeStack, isBuilding } = this.#setup
    const values = new Map(flags.names().map((name) => [name, flags.list(name)]))
    values.set('build', [String(isBuilding)])
    values.set('detach', ['false'])
    values.set('message', ['stack watch'])
    const stderr = lineStream((line) => {
      if (!line.endsWith(DEVELOP_REASON)) output.warn(line)
    })
    const inner: Context = { ...context, stdout: lineStream(output.say), stderr, interrupted: () => signal }
    return deployStack(inner, new Flags(values), [
      stack,
      ...(isWholeStack && some.length === services.length ? [] : some),
    ])
  }
}
