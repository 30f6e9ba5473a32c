// Converts networks, secrets and configs of a stack to requests of the API.

import { LIMITS } from '../../api/limits.ts'
import type { ConfigSpec, Labels, SecretSpec } from '../../api/spec.ts'
import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES } from '../../api/validation/object-checks.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { isPipe, readRepeatably } from '../line/text-file.ts'
import { compact, located } from './fields.ts'
import type { ComposeModel, FileObjectModel, ServiceModel } from './model.ts'
import { scopedName, stackLabels } from './names.ts'
import { ComposeError } from './node.ts'

/** The body of POST /networks/create. */
export interface NetworkCreate {
  readonly Name: string
  readonly Driver: string
  readonly Options?: Labels
  readonly EnableIPv4?: boolean
  readonly EnableIPv6?: boolean
  readonly IPAM?: {
    readonly Driver?: string
    readonly Config?: readonly {
      readonly Subnet?: string
      readonly IPRange?: string
      readonly Gateway?: string
      readonly AuxiliaryAddresses?: Labels
    }[]
    readonly Options?: Labels
  }
  readonly Internal?: boolean
  readonly Attachable?: boolean
  readonly Labels: Labels
}

export interface StackNetworks {
  readonly own: readonly NetworkCreate[]
  /** Names of external networks, which must exist. */
  readonly external: readonly string[]
}

/** The networks of a service. A service that names no network is on the stack's default network. */
export function networksOf({ networks, network_mode: mode }: ServiceModel): NonNullable<ServiceModel['networks']> {
  if (mode) return new Map()
  return networks?.size ? networks : new Map([['default', null]])
}

/** Converts the networks that services use. Like docker, swarmctl does not create unused networks. */
export function convertNetworks(stack: string, compose: ComposeModel): StackNetworks {
  const used = new Set([...compose.services.values()].flatMap((service) => [...networksOf(service).keys()]))
  const own: NetworkCreate[] = []
  const external: string[] = []
  for (const key of [...used].sort()) {
    const network = compose.networks.get(key)
    if (network?.external) {
      external.push(network.name || key)
      continue
    }
    const ipam = network?.ipam
    own.push(
      compact<NetworkCreate>({
        Name: network?.name || scopedName(stack, key),
        Driver: network?.driver || 'overlay',
        Options: network?.driver_opts?.size ? Object.fromEntries(network.driver_opts) : undefined,
        IPAM:
          ipam && (ipam.driver || ipam.config?.length || ipam.options?.size)
            ? compact({
                Driver: ipam.driver,
                Config: ipam.config?.map((pool) =>
                  compact({
                    Subnet: pool.subnet,
                    IPRange: pool.ip_range,
                    Gateway: pool.gateway,
                    AuxiliaryAddresses: pool.aux_addresses && Object.fromEntries(pool.aux_addresses),
                  }),
                ),
                Options: ipam.options?.size ? Object.fromEntries(ipam.options) : undefined,
              })
            : undefined,
        EnableIPv4: network?.enable_ipv4,
        EnableIPv6: network?.enable_ipv6,
        Internal: network?.internal || undefined,
        Attachable: network?.attachable || undefined,
        Labels: stackLabels(stack, network?.labels),
      }),
    )
  }
  return { own, external }
}

/** @throws {ComposeError} for a file that cannot be read, or contents that are too large. */
export function convertSecrets(stack: string, compose: ComposeModel): readonly SecretSpec[] {
  const contents = contentReader('secret', MAX_SECRET_BYTES)
  return objects(stack, compose.secrets).map(({ base, object }) => ({
    ...base,
    ...(object.driver
      ? {
          Driver: compact({
            Name: object.driver,
            Options: object.driver_opts?.size ? Object.fromEntries(object.driver_opts) : undefined,
          }),
        }
      : { Data: contents(object, base.Name) }),
    ...(object.template_driver ? { Templating: { Name: object.template_driver } } : {}),
  }))
}

/** @throws {ComposeError} for a file that cannot be read, or contents that are too large. */
export function convertConfigs(stack: string, compose: ComposeModel): readonly ConfigSpec[] {
  const contents = contentReader('config', MAX_CONFIG_BYTES)
  return objects(stack, compose.configs).map(({ base, object }) => ({
    ...base,
    Data: contents(object, base.Name),
    ...(object.template_driver ? { Templating: { Name: object.template_driver } } : {}),
  }))
}

/**
 * The contents of a secret whose file is a pipe. The builds and the cluster get the same bytes.
 * @returns undefined for other secrets
 * @throws {ComposeError} if the pipe cannot be read
 */
export function pipedSecret(stack: string, key: string, secret: FileObjectModel): Buffer | undefined {
  const { file } = secret
  if (!file || !isPipe(file)) return undefined
  return located(secret, () => readRepeatably(file, `secret ${objectName(stack, key, secret)}`))
}

function objectName(stack: string, key: string, { name }: FileObjectModel): string {
  return name || scopedName(stack, key)
}

function objects(stack: string, all: ReadonlyMap<string, FileObjectModel>) {
  return [...all]
    .filter(([, object]) => !object.external)
    .sort(([a], [b]) => compareText(a, b))
    .map(([key, object]) => ({
      object,
      base: { Name: objectName(stack, key, object), Labels: stackLabels(stack, object.labels) },
    }))
}

/**
 * Returns a function that gives the contents of each object in base64.
 * @param limitBytes the smallest size that is refused
 */
function contentReader(
  kind: 'secret' | 'config',
  limitBytes: number,
): (object: FileObjectModel, name: string) => string {
  let totalBytes = 0
  return (object, name) => {
    const { value, fault, file = '', at } = object
    if (fault) throw fault
    const bytes =
      value === undefined
        ? located(object, () => readRepeatably(file, `${kind} ${name}`, limitBytes))
        : Buffer.from(value)
    if (bytes.length >= limitBytes) throw new ComposeError(at, `${kind} data must be less than ${limitBytes} bytes`)
    totalBytes += bytes.length
    if (totalBytes > LIMITS.stackPayloadBytes) {
      throw new ComposeError(at, `the ${kind}s of the stack are too large: ${LIMITS.stackPayloadBytes} bytes at most`)
    }
    return bytes.toString('base64')
  }
}
