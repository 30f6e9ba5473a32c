// A small project of two files, drawn from a seed.

import type { Random } from '../../src/lib/random.ts'
import { chance, pick, some } from './draw.ts'

export const FILES = ['compose.yaml', 'extra.yaml'] as const
export type File = (typeof FILES)[number]

export const PROFILES = ['debug', 'tools'] as const
export const NAMED_VOLUMES = ['one', 'two'] as const

/** A server runs until it is stopped. A job ends at once with 0, and a flop with 1. */
export type Role = 'server' | 'job' | 'flop'

export interface Dependency {
  readonly name: string
  readonly condition: 'service_started' | 'service_healthy' | 'service_completed_successfully'
  readonly required: boolean
  readonly restart: boolean
}

export interface Service {
  readonly name: string
  readonly role: Role
  readonly profile: string | undefined
  readonly hasRestartPolicy: boolean
  /** what its program finds in `VALUE` */
  readonly value: string
  readonly volumes: readonly string[]
  readonly hasAnonymousVolume: boolean
  readonly dependencies: readonly Dependency[]
}

export interface Project {
  /** Each file is valid alone. A service that both have differs in its value. */
  readonly files: Readonly<Record<File, readonly Service[]>>
  /** Under swarmctl only. Most projects have none, because a network doubles the cost of a container. */
  readonly hasNetwork: boolean
}

/**
 * What each container runs, from the folder that it finds at /twin. It leaves the same files however often it runs, so an allowed
 * difference in the starts makes none in the volumes. Its line in `starts` comes last, and so says that the rest is done.
 */
export const PROGRAM = `trap 'exit 0' TERM
name=$SERVICE; [ "$1" != run ] || name=run-$SERVICE
for volume in /volumes/*; do [ ! -d "$volume" ] || : > "$volume/$name=$VALUE"; done
echo "$name $VALUE" >> /twin/starts
case $1 in
  server) busybox sleep 86400 & wait ;;
  flop) exit 1 ;;
  run) exit "$2" ;;
esac
`

export const ANONYMOUS_PATH = '/volumes/own'

// biome-ignore lint/suspicious/noTemplateCurlyInString: the project's variables
const VALUES = ['fixed', '${VERSION}', '${VERSION:-none}'] as const

export function drawProject(random: Random): Project {
  const first = drawServices(random, ['a', 'b', 'c', 'd'].slice(0, 2 + random.below(3)), [])
  const shared = chance(random, 0.3)
    ? first
        .slice(0, 1)
        .filter(({ role }) => role !== 'flop')
        .map((one) => ({ ...one, value: 'extra' }))
    : []
  const second = drawServices(random, ['x', 'y'].slice(0, 1 + random.below(2)), shared)
  return { files: { 'compose.yaml': first, 'extra.yaml': second }, hasNetwork: chance(random, 0.25) }
}

/** Those of these files, as they are merged. */
export function servicesOf(project: Project, files: readonly File[] = FILES): readonly Service[] {
  return [...new Map(files.flatMap((file) => project.files[file]).map((one) => [one.name, one])).values()]
}

export function textOf(project: Project, file: File): string {
  const services = project.files[file]
  const volumes = NAMED_VOLUMES.filter((name) => services.some((one) => one.volumes.includes(name)))
  const network = project.hasNetwork ? '' : ', network_mode: none'
  return [
    `x-all: &all {image: busybox, pull_policy: never${network}, deploy: {update_config: {monitor: 100ms}}}`,
    'services:',
    ...services.map((one) => `  ${one.name}: {${keysOf(one, isChecked(project, one)).join(', ')}}`),
    ...(volumes.length > 0 ? [`volumes: {${volumes.map((name) => `${name}: {}`).join(', ')}}`] : []),
    '',
  ].join('\n')
}

function drawServices(random: Random, letters: readonly string[], given: readonly Service[]): readonly Service[] {
  const services = [...given]
  for (const letter of letters) {
    // A flop is there to be an optional dependency of the next service.
    const mayFlop = letter !== letters.at(-1) && services.at(-1)?.role !== 'flop'
    const role =
      mayFlop && chance(random, 0.12) ? 'flop' : pick<Role>(random, ['server', 'server', 'server', 'job', 'job'])
    const profile = chance(random, 0.3) ? pick(random, PROFILES) : undefined
    services.push({
      name: `${role}-${letter}`,
      role,
      profile,
      hasRestartPolicy: role === 'flop' || chance(random, 0.5),
      value: pick(random, VALUES),
      volumes: some(random, NAMED_VOLUMES, 0.35),
      hasAnonymousVolume: chance(random, 0.35),
      dependencies: services.flatMap((other) =>
        chance(random, other.role === 'flop' ? 1 : 0.45) ? drawDependency(random, other, profile) : [],
      ),
    })
  }
  return services
}

/** A flop is never required: Compose gives up in the middle then, and what it has started by that time is a matter of chance. */
function drawDependency(random: Random, on: Service, profile: string | undefined): Dependency {
  const mayLack = on.role === 'flop' || (on.profile !== undefined && on.profile !== profile)
  const ofServer = chance(random, 0.35) ? 'service_healthy' : 'service_started'
  return {
    name: on.name,
    condition: on.role === 'server' ? ofServer : 'service_completed_successfully',
    required: !mayLack && chance(random, 0.8),
    restart: chance(random, 0.15),
  }
}

const isChecked = (project: Project, { name }: Service): boolean =>
  servicesOf(project).some(({ dependencies }) =>
    dependencies.some((one) => one.name === name && one.condition === 'service_healthy'),
  )

function keysOf(service: Service, hasCheck: boolean): readonly string[] {
  const { name, role, profile, value, dependencies } = service
  const mounts = [
    '$TWIN:/twin',
    ...service.volumes.map((volume) => `${volume}:/volumes/${volume}`),
    ...(service.hasAnonymousVolume ? [ANONYMOUS_PATH] : []),
  ]
  const needs = dependencies.map(
    (one) =>
      `${one.name}: {condition: ${one.condition}${one.required ? '' : ', required: false'}${one.restart ? ', restart: true' : ''}}`,
  )
  return [
    '<<: *all',
    `command: sh /twin/program ${role}`,
    `environment: {SERVICE: ${name}, VALUE: "${value}"}`,
    `volumes: ${JSON.stringify(mounts)}`,
    ...(profile ? [`profiles: [${profile}]`] : []),
    ...(service.hasRestartPolicy ? [`restart: ${role === 'server' ? 'unless-stopped' : '"no"'}`] : []),
    ...(hasCheck ? ['healthcheck: {test: [CMD, "true"], interval: 1s, timeout: 5m}'] : []),
    ...(needs.length > 0 ? [`depends_on: {${needs.join(', ')}}`] : []),
  ]
}
