// The RBAC users of a simulated cluster. An admin creates, changes and removes users and exceptions. The users ask for anything, whatever their
// rights are, through the same rights, views and proposers as at the API's authorizer. Requests are repeated after an election as they are there.

import { X509Certificate } from 'node:crypto'
import { userName } from '../../../src/api/cluster/audit.ts'
import type { Caller } from '../../../src/api/rbac/caller.ts'
import { NO_EXCEPTIONS } from '../../../src/api/rbac/records.ts'
import { type Action, may } from '../../../src/api/rbac/rights.ts'
import type { UserSpecJson } from '../../../src/api/rbac/user-json.ts'
import { VOLUME } from '../../../src/api/settings/volumes.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { asksForRetry } from '../../../src/daemon/api/http/call.ts'
import { createKey, createRequest } from '../../../src/lib/crypto/x509.ts'
import { CodedError, errorCode } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { sleep } from '../../../src/lib/time/clock.ts'
import { auditedProposer } from '../../../src/manager/audit/audited-proposer.ts'
import type { ControlContext, Removal } from '../../../src/manager/control/context.ts'
import { createService, removeService, updateService } from '../../../src/manager/control/services/services.ts'
import { allow, disallow } from '../../../src/manager/control/users/change-exceptions.ts'
import { grantAccess, revokeAccess } from '../../../src/manager/control/users/remote-access.ts'
import { createUser, removeUser, requireUser, updateUser } from '../../../src/manager/control/users/users.ts'
import { guardedProposer } from '../../../src/manager/rbac/guarded-proposer.ts'
import { rightsOf } from '../../../src/manager/rbac/rights-of.ts'
import { visibleView } from '../../../src/manager/rbac/scoped-view.ts'
import { userNamed } from '../../../src/manager/rbac/users.ts'
import type { Proposer } from '../../../src/manager/store/types.ts'
import { RbacWatch, type WatchedRequest } from '../checks/cluster-rbac-watch.ts'
import { UNPREFIXED_VOLUMES } from '../checks/cluster-volume-owners.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { Requests } from './cluster-requests.ts'

const USERS = ['ann', 'bob', 'cy']
const STACKS = ['shop', 'blog']
const PORTS = [7001, 7002]
const ROLES = ['viewer', 'operator', 'deployer', 'deployer', 'deployer', 'admin']
const LOCAL: Caller = { identity: { kind: 'machine', name: 'local' }, from: 'swarmd.sock', node: 'm1' }
const RETRY_MS = 250
const ATTEMPTS = 80

interface Intent {
  readonly text: string
  readonly action: Action
  /** the user whose access it changes */
  readonly about?: string
  /** Creations and removals are repeated even if their outcome is unknown. */
  readonly repeats?: 'creation' | 'removal'
  readonly perform: (context: ControlContext) => Promise<unknown>
}

export class RbacUsers {
  readonly watch: RbacWatch
  readonly #cluster: SimulatedCluster
  readonly #requests: Requests
  readonly #random: SeededRandom
  /** by user: the serial numbers of all his certificates, the latest last */
  readonly #serials = new Map<string, readonly string[]>()
  #requestPem: string | undefined

  constructor(cluster: SimulatedCluster, requests: Requests, random: SeededRandom) {
    this.watch = new RbacWatch(cluster)
    this.#cluster = cluster
    this.#requests = requests
    this.#random = random
  }

  /** A user's request often follows the admin's at once, so that it is checked before the admin's change is applied. */
  operate(): void {
    const name = this.#pick(USERS)
    const stack = this.#pick(STACKS)
    const port = this.#pick(PORTS)
    const isAdmins = this.#random.float() < 0.4
    if (isAdmins) this.#send(LOCAL, this.#administration(name, stack, port))
    if (isAdmins && this.#random.float() < 0.3) return
    const serials = this.#serials.get(name) ?? []
    const serial = this.#random.float() < 0.9 ? serials.at(-1) : this.#pick(serials)
    const isTried = serial === undefined || this.#random.float() < 0.15
    const caller: Caller = isTried ? { ...LOCAL, as: name } : { ...LOCAL, identity: { kind: 'user', name, serial } }
    const volume = this.#random.float() < 0.3 ? this.#pick(UNPREFIXED_VOLUMES) : undefined
    const deployer = volume && this.#random.float() < 0.15 ? LOCAL : caller
    this.#send(deployer, this.#deployment(stack, !volume && this.#random.float() < 0.6 ? port : undefined, volume))
  }

  #administration(name: string, stack: string, port: number): Intent {
    const intent = (verb: string, perform: Intent['perform']): Intent => ({
      text: `${verb} ${name}`,
      action: 'administer',
      about: name,
      perform,
    })
    const spec = this.#userSpec(name)
    const view = this.#cluster.leader()?.manager?.store
    const user = view && userNamed(view, name)
    const drawn = this.#random.float()
    if (drawn < (user ? 0.02 : 0.6))
      return { ...intent('user create', (context) => createUser(context, spec)), repeats: 'creation' }
    if (drawn < (user?.certificate ? 0.1 : 0.9))
      return intent('context export', (context) => this.#export(context, name))
    if (drawn < 0.17) return { ...intent('user rm', (context) => removeUser(context, name)), repeats: 'removal' }
    if (drawn < 0.22) return intent('context revoke', (context) => revokeAccess(context, name))
    if (drawn < 0.6) {
      return intent(`user update --role ${spec.Role} --stack ${spec.Stacks?.join() ?? 'all'}`, (context) =>
        updateUser(context, LOCAL, { name, version: requireUser(context.view, name).meta.version }, spec),
      )
    }
    const volume = this.#random.float() < 0.3 ? this.#pick(UNPREFIXED_VOLUMES) : undefined
    const given = { ...NO_EXCEPTIONS, ...(volume ? { volumes: [volume] } : { ports: [`${port}`] }) }
    const [verb, change] = drawn < 0.82 ? ['allow', allow] : ['disallow', disallow]
    const perform: Intent['perform'] = (context) => change(context, stack, given)
    return {
      text: `stack ${verb} ${stack} ${volume ? `--volume ${volume}` : `--port ${port}`}`,
      action: 'administer',
      perform,
    }
  }

  #userSpec(Name: string): UserSpecJson {
    const Role = this.#pick(ROLES)
    const Stacks = STACKS.filter(() => this.#random.float() < 0.7)
    return Role === 'admin' || this.#random.float() < 0.15 ? { Name, Role, AllStacks: true } : { Name, Role, Stacks }
  }

  async #export(context: ControlContext, Name: string): Promise<void> {
    this.#requestPem ??= createRequest({ keyPem: createKey(), subject: { commonName: 'user' } })
    const request = { Name, Request: this.#requestPem, Renew: true }
    const { Certificate } = await grantAccess(context, LOCAL, request, ['tcp://m1:2376'])
    this.#serials.set(Name, [...(this.#serials.get(Name) ?? []), new X509Certificate(Certificate).serialNumber])
  }

  #deployment(stack: string, port: number | undefined, volume: string | undefined): Intent {
    const Name = `${stack}_${this.#pick(volume ? [volume, `${volume}-tool`] : ['web', 'api'])}`
    // The checks of data expect one service for each volume, so the others mount it without a task.
    const mayRun = volume === undefined || Name === `${STACKS[0]}_${volume}`
    const Labels = { [STACK_LABEL]: this.#random.float() < 0.9 ? stack : this.#pick(STACKS) }
    const mount = {
      Type: 'volume',
      Target: '/data',
      ...(this.#random.float() < 0.7 && { VolumeOptions: { Labels } }),
      ...(volume !== undefined && this.#random.float() < 0.25 && { ReadOnly: true }),
    } as const
    const Mounts = volume === undefined ? undefined : [{ ...mount, Source: volume }]
    const spec: ServiceSpec = {
      Name,
      Labels: { ...Labels, ...(Mounts && { [VOLUME.volumes.label]: 'stay' }) },
      TaskTemplate: { ContainerSpec: { Image: `good:${this.#random.below(3)}`, ...(Mounts && { Mounts }) } },
      Mode: { Replicated: { Replicas: mayRun ? this.#random.below(2) : 0 } },
      EndpointSpec: { Ports: port === undefined ? [] : [{ PublishedPort: port, TargetPort: 80 }] },
    }
    const update = (change: (stored: ServiceSpec) => ServiceSpec) => async (context: ControlContext) => {
      const service = context.view.byName('service', Name)
      if (!service) throw new CodedError('NO_SUCH_OBJECT', `service ${Name} not found`)
      const unchanged = { registryAuth: '', registryAuthFrom: '', rollback: '' }
      const { id, meta } = service
      await updateService(context, { ...unchanged, service: id, version: meta.version, spec: change(service.spec) })
    }
    const intents: readonly Intent[] = [
      { text: 'create', action: 'deploy', repeats: 'creation', perform: (context) => createService(context, spec, '') },
      { text: 'remove', action: 'deploy', repeats: 'removal', perform: (context) => removeService(context, Name) },
      { text: 'update', action: 'operate', perform: update(() => spec) },
      { text: 'scale', action: 'operate', perform: update((stored) => ({ ...stored, Mode: spec.Mode! })) },
    ]
    const intent = intents[this.#pick([0, 0, 1, 2, 2, 3, 3])]!
    return { ...intent, text: `${intent.text} ${Name}` }
  }

  #send(caller: Caller, intent: Intent): void {
    const leader = this.#leader()
    if (!leader) return
    const { identity, as } = caller
    const name = as ?? (identity.kind === 'user' ? identity.name : undefined)
    const request: WatchedRequest = {
      id: this.#random.id(),
      text: `${userName(identity)}${as ? ` as ${as}` : ''}: ${intent.text}`,
      by: userName(identity),
      user: name === undefined ? undefined : { name, serial: identity.kind === 'user' ? identity.serial : undefined },
      about: intent.about,
    }
    void this.#requests.track(leader, request.text, () => this.#repeat(leader, request, caller, intent))
  }

  async #repeat(first: SimMachine, request: WatchedRequest, caller: Caller, intent: Intent): Promise<void> {
    const cluster = this.#cluster
    const { rewinds } = cluster
    const removal: Removal = { id: undefined }
    let leader: SimMachine | undefined = first
    for (let attempt = 1; attempt <= ATTEMPTS && cluster.rewinds === rewinds; attempt++) {
      try {
        if (leader) {
          await intent.perform(this.#enter(leader, request, caller, intent, removal))
          if (attempt > 1) cluster.mark('rbac: a repeated request is done')
          return cluster.rewinds === rewinds ? this.watch.acknowledged(request) : undefined
        }
      } catch (error) {
        const isRepeatable = intent.repeats === 'creation' || (intent.repeats === 'removal' && removal.id !== undefined)
        const isUnknown = errorCode(error) === 'PROPOSAL_UNKNOWN'
        if (errorCode(error) === 'FORBIDDEN') cluster.mark('rbac: a request is forbidden')
        if (!asksForRetry(error) && !(isUnknown && isRepeatable)) throw error
        if (isUnknown) cluster.mark('rbac: a request with unknown outcome is repeated')
      }
      await sleep(cluster.clock, RETRY_MS)
      leader = this.#leader()
    }
    throw new CodedError('NO_LEADER', 'the client gives up')
  }

  /** @throws {CodedError} FORBIDDEN */
  #enter(
    leader: SimMachine,
    request: WatchedRequest,
    caller: Caller,
    intent: Intent,
    removal: Removal,
  ): ControlContext {
    const context = this.#requests.contextOf(leader)
    const { view, clock } = context
    const rights = rightsOf(view, caller, clock.wallMs())
    if (!may(rights, intent.action))
      throw new CodedError('FORBIDDEN', `the role ${rights.role} may not ${intent.action}`)
    const marked: Proposer = {
      propose: (transaction) => context.proposer.propose(this.watch.mark(transaction, request, rights)),
    }
    const named = { id: request.id, caller, action: intent.action, request: `POST ${intent.text}` }
    const audited = auditedProposer(marked, { request: named, view, clock })
    const proposer = rights.role === 'admin' ? audited : guardedProposer(audited, view, caller, clock)
    return { ...context, view: visibleView(view, rights), proposer, rights, objectId: request.id, removal }
  }

  /** Sometimes a former leader that does not know of its loss yet. */
  #leader(): SimMachine | undefined {
    return this.#pick(this.#cluster.machines.filter(({ manager, isStalled }) => manager?.isLeader && !isStalled))
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!
  }
}
