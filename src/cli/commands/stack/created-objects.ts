// Creates the networks, secrets and configs of a plan, printing the same messages as Docker. Removes these objects again if the deployment
// is refused.

import type { SecretSpec } from '../../../api/spec.ts'
import type { PlannedAction, StackPlan } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { payloadLabels } from '../../../planner/plan-stack.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'
import { ConnectionError } from '../../docker/connection-error.ts'
import { CliError } from '../../line/cli-error.ts'
import type { DesiredStack } from './desired-stack.ts'
import { packedPath } from './project-files.ts'
import { type Removal, tryToRemove } from './stack-objects.ts'

const UNUSED_ATTEMPTS = 50
const UNUSED_POLL_MS = 200

/** The objects that one deployment has created. They are remembered by id, because another deployment may use the same names. */
export class CreatedObjects {
  readonly #context: Context
  readonly #client: ApiClient
  readonly #objects: Removal[] = []

  constructor(context: Context, client: ApiClient) {
    this.#context = context
    this.#client = client
  }

  get all(): readonly Removal[] {
    return this.#objects
  }

  add(object: Removal): void {
    this.#objects.push(object)
  }

  /** Applies the plan's steps for networks, secrets and configs, except removals. */
  async create(desired: DesiredStack, { Actions }: StackPlan): Promise<void> {
    for (const action of Actions) {
      if (action.Action === 'remove' || action.Action === 'none') continue
      announceObject(this.#context, desired, action)
      if (action.Kind === 'network') await this.#network(desired, action)
      else if (action.Kind !== 'service') await this.#payload(desired, action.Kind, action)
    }
  }

  /**
   * Removes the created objects, newest first. An object stays if a service uses it.
   * @param whyKept returns the reason to keep an object, or undefined to remove it
   */
  async remove(whyKept: (object: Removal) => string | undefined): Promise<void> {
    for (const object of this.#objects.toReversed()) {
      const error = whyKept(object) ?? (await this.#removeOnceUnused(object))
      if (error === undefined) this.#context.stdout.write(`Removing ${object.kind} ${object.name}\n`)
      else this.#context.stderr.write(`Keeping ${object.kind} ${object.name}: ${error}\n`)
    }
  }

  /** Retries while tasks use the object, because the tasks of a removed service stay on its networks until they are stopped. */
  async #removeOnceUnused(object: Removal): Promise<string | undefined> {
    for (let attempt = 1; ; attempt++) {
      const error = await tryToRemove(this.#client, object)
      if (!error?.includes('is in use by task') || attempt === UNUSED_ATTEMPTS) return error
      await sleep(this.#context.clock, UNUSED_POLL_MS)
    }
  }

  async #network(desired: DesiredStack, { Action, Name: name }: PlannedAction): Promise<void> {
    if (Action !== 'create') return
    const body = desired.networks.own.find(({ Name }) => Name === name)
    const { Id } = await naming(
      `failed to create network ${name}`,
      this.#client.json<{ Id: string }>('POST', '/networks/create', { body }),
    )
    this.add({ kind: 'network', id: Id, name })
  }

  async #payload(desired: DesiredStack, kind: 'secret' | 'config', action: PlannedAction): Promise<void> {
    const { Name: name } = action
    const body = payloadSpec(desired, action)
    if (action.Action === 'update') {
      const query = { version: String(action.Version ?? 0) }
      const path = `/${kind}s/${encodeURIComponent(action.ID ?? '')}/update`
      await naming(`failed to update ${kind} ${name}`, this.#client.text('POST', path, { query, body })).catch(
        (error: unknown) => {
          if (!(error instanceof CliError) || !error.message.includes('only updates to Labels are allowed')) throw error
          throw new CliError(
            `${error.message}\nThe content of a ${kind} cannot change. Give the new content a new name in the Compose file ("name: ${name}_2" under the ${kind}, say), and deploy again: services that use it are updated.`,
          )
        },
      )
      return
    }
    const { ID } = await naming(
      `failed to create ${kind} ${name}`,
      this.#client.json<{ ID: string }>('POST', `/${kind}s/create`, { body }),
    )
    this.add({ kind, id: ID, name })
  }
}

/** Prints Docker's line for a network, secret or config that is created. Warns if an existing network differs from the Compose file. */
export function announceObject(
  { stdout, stderr }: Context,
  desired: DesiredStack,
  { Kind, Name, Base, Action, From, Changes }: PlannedAction,
): void {
  if (Kind === 'service') return
  const path = Kind === 'secret' && desired.isProject ? packedPath(desired, Base) : undefined
  if (path !== undefined) {
    const isFirstPart = desired.secrets.find((one) => packedPath(desired, one.Name) === path)?.Name === Base
    if (isFirstPart && (Action === 'create' || Action === 'rotate')) stdout.write(`Sending ${printable(path)}\n`)
    return
  }
  if (Action === 'create') stdout.write(`Creating ${Kind} ${Name}\n`)
  if (Action === 'rotate') stdout.write(`Creating ${Kind} ${Name} (in place of ${From}, whose contents differ)\n`)
  if (Action !== 'keep') return
  const fields = Changes.map(({ Path }) => Path).join(', ')
  stderr.write(
    `network ${Name} differs from the Compose file (${fields}) and stays as it is: networks cannot be changed. Give the network another name, or remove the stack and deploy it again.\n`,
  )
}

/**
 * The spec of the secret or config that a planned action refers to. Its name in the cluster (`Name`) can differ from the wanted name
 * (`Base`); a label then records the wanted name.
 */
export function payloadSpec(desired: DesiredStack, { Kind, Name, Base, Labels }: PlannedAction): SecretSpec {
  // Only the labels of an external object change.
  if (Base === undefined) return { Name, Labels: Labels ?? {} }
  const spec = (Kind === 'secret' ? desired.secrets : desired.configs).find((one) => one.Name === Base)
  if (!spec) throw new Error(`the plan has a ${Kind} ${Name} that nobody wants`)
  return { ...spec, Name, Labels: Labels ?? payloadLabels({ ...spec, Name: Base }, Name) }
}

/** Whether the request was certainly refused. A lost connection does not count, because the daemon may have applied the request. */
export function isRefusal(error: unknown): error is CliError {
  return error instanceof CliError && !(error instanceof ConnectionError)
}

/** Prefixes the daemon's error message with `what`. */
export async function naming<T>(what: string, answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof DaemonError) throw new CliError(`${what}: ${error.message}`)
    throw error
  }
}
