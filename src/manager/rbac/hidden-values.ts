// The values in specs that restricted callers do not see. Docker's clients change a service by posting its whole spec back, so the same
// traversal of a spec both hides values and restores them.

import { hookValues } from '../../api/hooks/hook-fields.ts'
import { hasRole, type Rights } from '../../api/rbac/rights.ts'
import { settingOf } from '../../api/settings/table.ts'
import type { Driver, Labels, MountSpec, NetworkAttachmentConfig, ServiceSpec, TaskSpec } from '../../api/spec.ts'
import { refusal } from '../../api/validation/refusal.ts'
import { CodedError } from '../../lib/errors.ts'

export const HIDDEN = '<hidden>'

/** Called for each value of a spec; returns the value to put there. `place` says where the value is, and is unique within the spec. */
type Visit = (place: string, value: string, kind: 'plain' | 'credential' | 'environment') => string

const CREDENTIAL_NAME =
  /passw|passphrase|(?<![a-z])((db|admin|root|user)?(pass|pwd?)|psk|creds?)(?![a-z])|secret|token|credential|authoriz|(api|access|private)[-_.]?key|(basic|digest)_?auth(?!\.(realm|headerfield|removeheader)$)|request-?headers?\.|^traefik\..*\.plugin\./i
/** Matches password hashes, URLs with a login, password assignments, HTTP credentials, routing rules that test for one, and keys. */
const CREDENTIAL_VALUE =
  /\$(2[abxy]?|apr1|[156y]|argon2\w*)\$|\{S?SHA\}|:\/\/[^\s/@]{1,512}@|(pass(word|wd)?|pwd|secret|token|key)=|\b(bearer|basic) [\w+/=.-]{8}|\b(Headers?|Query)(Regexp)?\(|PRIVATE KEY-|SWM(TKN|KEY)-/i
/** The driver options whose values are shown. All others are hidden, because any driver can define an option for a password. */
const HARMLESS_OPTION =
  /^(type|device|size|max-size|max-file|max-buffer-size|mode|compress|tag|labels|encrypted|parent|com\.docker\.network\..*)$/

export function seesEnvironment(rights: Rights): boolean {
  return hasRole(rights, 'deployer')
}

/**
 * The spec as a caller with these rights reads it. All names of variables, labels and options stay, and each hidden value is replaced by
 * HIDDEN.
 */
export function shownSpec(spec: ServiceSpec, rights: Rights): ServiceSpec {
  return rights.role === 'admin' ? spec : inService(spec, hiding(rights))
}

export function shownTaskSpec(spec: TaskSpec, rights: Rights): TaskSpec {
  return inTask(spec, hiding(rights))
}

export function shownServiceLabels(labels: Labels, rights: Rights): Labels {
  return inServiceLabels(labels, hiding(rights))
}

export function shownLabels(labels: Labels): Labels {
  return inLabels('', labels, hideCredential)
}

export function shownDriver(driver: Driver): Driver {
  return inDriver('', driver, hideCredential)
}

/** The values that `shownSpec` hides. They must also be removed from error texts that quote them. */
export function hiddenValues(spec: ServiceSpec, rights: Rights): readonly string[] {
  const hide = hiding(rights)
  const values: string[] = []
  inService(spec, (place, value, kind) => {
    if (hide(place, value, kind) !== value) values.push(value, ...(kind === 'environment' ? hookValues(value) : []))
    return value
  })
  return values
}

/**
 * Puts the stored values back into a spec that a caller has read and posted again.
 * @throws {CodedError} INVALID_PARAMETER if a HIDDEN has no stored value; FORBIDDEN if a caller below deployer sends any value for a hidden
 * field, even the stored one, because success would confirm a guess
 */
export function withHiddenValues(posted: ServiceSpec, stored: ServiceSpec | undefined, rights: Rights): ServiceSpec {
  if (rights.role === 'admin') return posted
  const hide = hiding(rights)
  const hidden = new Map<string, string>()
  inService(stored ?? {}, (place, value, kind) => {
    if (hide(place, value, kind) === HIDDEN) hidden.set(place, value)
    return value
  })
  return inService(posted, (place, value, kind) => {
    if (value === HIDDEN) {
      const known = hidden.get(place)
      if (known === undefined) throw refusal(`${place} is ${HIDDEN}, and the service has no hidden value there`)
      return known
    }
    if (seesEnvironment(rights) || (!hidden.has(place) && hide(place, value, kind) === value)) return value
    throw new CodedError('FORBIDDEN', `the role ${rights.role} may not set ${place}: that needs the role deployer`)
  })
}

const hideCredential: Visit = (_place, value, kind) => (kind === 'credential' ? HIDDEN : value)
const hideEnvironmentToo: Visit = (_place, value, kind) => (kind === 'plain' ? value : HIDDEN)

function hiding(rights: Rights): Visit {
  return seesEnvironment(rights) ? hideCredential : hideEnvironmentToo
}

function inService(spec: ServiceSpec, visit: Visit): ServiceSpec {
  const { Labels: labels, TaskTemplate: task, Networks: networks } = spec
  return {
    ...spec,
    ...(labels && { Labels: inServiceLabels(labels, visit) }),
    ...(task && { TaskTemplate: inTask(task, visit) }),
    ...(networks && { Networks: networks.map((network) => inAttachment(network, visit)) }),
  }
}

function inTask(spec: TaskSpec, visit: Visit): TaskSpec {
  const { ContainerSpec: container, LogDriver: log, Networks: networks } = spec
  return {
    ...spec,
    ...(container && {
      ContainerSpec: {
        ...container,
        ...(container.Labels && { Labels: inLabels('container label', container.Labels, visit) }),
        ...(container.Env && { Env: inEnvironment(container.Env, visit) }),
        ...(container.Mounts && { Mounts: container.Mounts.map((mount) => inMount(mount, visit)) }),
      },
    }),
    ...(log && { LogDriver: inDriver('log option', log, visit) }),
    ...(networks && { Networks: networks.map((network) => inAttachment(network, visit)) }),
  }
}

function inEnvironment(entries: readonly string[], visit: Visit): readonly string[] {
  const counts = new Map<string, number>()
  return entries.map((entry) => {
    const equals = entry.indexOf('=')
    if (equals < 0) return entry
    const name = entry.slice(0, equals)
    const count = (counts.get(name) ?? 0) + 1
    counts.set(name, count)
    const place = `environment variable ${JSON.stringify(name)}${count > 1 ? ` #${count}` : ''}`
    return `${name}=${visit(place, entry.slice(equals + 1), 'environment')}`
  })
}

function inMount(mount: MountSpec, visit: Visit): MountSpec {
  const { VolumeOptions: volume } = mount
  if (!volume) return mount
  const place = `mount ${JSON.stringify(mount.Target ?? '')}`
  return {
    ...mount,
    VolumeOptions: {
      ...volume,
      ...(volume.Labels && { Labels: inLabels(`${place} label`, volume.Labels, visit) }),
      ...(volume.DriverConfig && { DriverConfig: inDriver(`${place} option`, volume.DriverConfig, visit) }),
    },
  }
}

function inAttachment(network: NetworkAttachmentConfig, visit: Visit): NetworkAttachmentConfig {
  const place = `network ${JSON.stringify(network.Target ?? '')} option`
  return network.DriverOpts ? { ...network, DriverOpts: inOptions(place, network.DriverOpts, visit) } : network
}

function inDriver(place: string, driver: Driver, visit: Visit): Driver {
  return driver.Options ? { ...driver, Options: inOptions(place, driver.Options, visit) } : driver
}

function inServiceLabels(labels: Labels, visit: Visit): Labels {
  const entries = Object.entries(labels).flatMap(([name, value]): [string, string][] =>
    settingOf('service', name)?.holdsEnvironment
      ? [[name, visit(`label ${JSON.stringify(name)}`, value, 'environment')]]
      : Object.entries(inLabels('label', { [name]: value }, visit)),
  )
  return Object.fromEntries(entries)
}

function inLabels(place: string, labels: Labels, visit: Visit): Labels {
  return inMap(place, labels, visit, (name) => CREDENTIAL_NAME.test(name))
}

function inOptions(place: string, options: Labels, visit: Visit): Labels {
  return inMap(place, options, visit, (name) => !HARMLESS_OPTION.test(name))
}

function inMap(place: string, map: Labels, visit: Visit, namesCredential: (name: string) => boolean): Labels {
  return Object.fromEntries(
    Object.entries(map).map(([name, value]) => {
      const isCredential = value !== '' && (namesCredential(name) || CREDENTIAL_VALUE.test(value))
      return [name, visit(`${place} ${JSON.stringify(name)}`, value, isCredential ? 'credential' : 'plain')]
    }),
  )
}
