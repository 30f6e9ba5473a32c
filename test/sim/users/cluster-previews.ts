// Previews of branches: each is a stack with a name of its own and an object of every kind. It is deployed, updated, and removed with its
// volumes, also in the middle of the update.

import { PRE_START_LABEL } from '../../../src/api/hooks/pre-start.ts'
import type { Caller } from '../../../src/api/rbac/caller.ts'
import type { DeployRequest } from '../../../src/api/releases/json.ts'
import type { Labels, ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { networkCreateDecoder } from '../../../src/api/validation/object-decoders.ts'
import { poll } from '../../../src/lib/async/poll.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { removeNetwork } from '../../../src/manager/control/networks/networks.ts'
import { removeUnused } from '../../../src/manager/control/secrets-configs.ts'
import { createOneOff } from '../../../src/manager/control/services/one-offs.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import { deployWithObjects } from '../../../src/manager/control/stacks/release-objects.ts'
import { removeHistory } from '../../../src/manager/control/stacks/store-release.ts'
import { removeVolume } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { Formation } from './cluster-formation.ts'
import type { OperatorContext } from './cluster-operator.ts'

const CALLER: Caller = { identity: { kind: 'machine', name: 'ci' }, from: 'swarmd.sock', node: 'm1' }
const FILE = { Name: 'file', UID: '0', GID: '0', Mode: 0o444 }
const JOB: ServiceSpec = { Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } }
const QUICK: ServiceSpec = { UpdateConfig: { Parallelism: 0, Monitor: 1e9 } }
const RETRY_MS = 500

export class Previews {
  readonly #formation: Formation

  constructor(formation: Formation) {
    this.#formation = formation
  }

  /** Resolves when the stack is removed. @param image the program to which `web` is updated */
  async live(stack: string, image: string): Promise<void> {
    const { cluster, random } = this.#formation
    const deploy = (version: number, program: string): Promise<void> =>
      this.#ask((context) => deployWithObjects(context, CALLER, stack, request(context.view, stack, version, program)))
    await deploy(1, 'good')
    await this.#ask(async ({ view }) => view.releasesOf(stack).at(-1)?.state !== 'running')
    await this.#ask((context) => createOneOff(context, `${stack}_web`, { Cmd: ['shell'] }))
    await deploy(2, image)
    await sleep(cluster.clock, 3_000 + random.below(5_000))
    await this.#ask((context) => remove(context, stack))
  }

  /** Asks the leader until it neither refuses nor answers with `false`. */
  async #ask(perform: (context: OperatorContext) => Promise<unknown>): Promise<void> {
    const { cluster, requests } = this.#formation
    await poll(cluster.clock, { everyMs: RETRY_MS }, async () => {
      const leader = cluster.leader()
      try {
        return leader && (await perform(requests.contextOf(leader))) !== false
      } catch (error) {
        if (error instanceof CodedError) return false
        throw error
      }
    })
  }
}

/** `stack rm --volumes`. @returns whether the stack's tasks have ended, without which it cannot finish */
async function remove(context: OperatorContext, stack: string): Promise<boolean> {
  const { view } = context
  const own = (kind: 'secret' | 'config' | 'network' | 'volume'): readonly string[] =>
    view.list(kind).flatMap(({ id, spec }) => (spec.Labels?.[STACK_LABEL] === stack ? id : []))
  await removeHistory(context, stack)
  for (const { id } of view.servicesOfStack(stack)) await removeService(context, id)
  if (view.list('task').some(({ serviceLabels }) => serviceLabels[STACK_LABEL] === stack)) return false
  for (const kind of ['secret', 'config'] as const) for (const id of own(kind)) await removeUnused(context, kind, id)
  for (const id of own('network')) await removeNetwork(context, id)
  for (const id of own('volume')) await removeVolume(context, id, false)
  return true
}

function request(view: StoreView, stack: string, version: number, image: string): DeployRequest {
  const ofStack = { [STACK_LABEL]: stack }
  const [network, secret, config] = [`${stack}_net`, `${stack}_key`, `${stack}_conf${version}`]
  const VolumeOptions = { Labels: { ...ofStack, 'io.swarmctl.copies': '1' } }
  const service = (name: string, program: string, labels: Labels, more: ServiceSpec): ServiceSpec => ({
    Name: `${stack}_${name}`,
    Labels: { ...ofStack, ...labels },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: {
        Image: `${program}:${stack}.${version}`,
        Secrets: [{ File: FILE, SecretName: secret, SecretID: view.byName('secret', secret)?.id ?? '' }],
        Configs: [{ File: FILE, ConfigName: config, ConfigID: view.byName('config', config)?.id ?? '' }],
        Mounts: name === 'db' ? [{ Type: 'volume', Source: `${stack}_data`, Target: '/data', VolumeOptions }] : [],
      },
      Networks: [{ Target: network }],
    },
    ...more,
  })
  const route = { 'io.swarmctl.http': `https://${stack}.test:80` }
  const specs = [
    service('db', 'good', { 'io.swarmctl.volumes': 'stay', [PRE_START_LABEL]: '[{"image":"once"}]' }, QUICK),
    service('web', image, route, { ...QUICK, EndpointSpec: { Ports: [{ TargetPort: 80 }] } }),
    service('agent', 'good', {}, { ...QUICK, Mode: { Global: {} } }),
    service('migrate', 'once', {}, JOB),
    service('often', 'once', { 'io.swarmctl.schedule': '@every 4s' }, JOB),
  ]
  const payloads = (kind: 'secret' | 'config', Name: string) =>
    view.byName(kind, Name) ? [] : [{ Spec: { Name, Labels: ofStack, Data: btoa(Name) } }]
  const created = networkCreateDecoder({ Name: network, Driver: 'overlay', Labels: ofStack }, '')!
  return {
    Services: specs.map((Spec) => ({ Spec })),
    Networks: view.byName('network', network) ? [] : [created],
    Secrets: payloads('secret', secret),
    Configs: payloads('config', config),
  }
}
