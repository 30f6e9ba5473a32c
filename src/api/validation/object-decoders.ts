// Decoders for all request bodies except service specs: secrets, configs, nodes, networks, cluster settings, init,
// join.

import { CodedError } from '../../lib/errors.ts'
import { corruptBase64At } from '../../lib/go-text/base64.ts'
import type { ConfigSpec, NetworkSpec, NodeSpec, SecretSpec, SwarmSpec } from '../spec.ts'
import {
  always,
  count,
  type Decoder,
  flag,
  integer,
  labels,
  list,
  object,
  pointer,
  text,
  texts,
  uint32,
} from './decode.ts'
import { refusal } from './refusal.ts'
import { driver } from './service-decoder.ts'

/** Checks base64 as Go does for a `[]byte`. The error text begins like Go's, because clients recognize the error by that text. */
const base64: Decoder<string> = (value, path) => {
  const given = text(value, path)
  if (given === undefined) return undefined
  const at = corruptBase64At(given)
  if (at !== undefined) throw new CodedError('INVALID_JSON', `illegal base64 data at input byte ${at}`)
  return Buffer.from(given, 'base64').toString('base64')
}

export const secretSpecDecoder: Decoder<SecretSpec> = object<SecretSpec>({
  Name: text,
  Labels: always(labels, {}),
  Data: base64,
  Driver: driver,
  Templating: driver,
})

export const configSpecDecoder: Decoder<ConfigSpec> = object<ConfigSpec>({
  Name: text,
  Labels: always(labels, {}),
  Data: base64,
  Templating: driver,
})

/** Accepts one of the words, in any case. An absent value is refused. `what` names the field in Swarm's error text. */
function requiredWord<const Word extends string>(what: string, words: readonly Word[]): Decoder<Word> {
  return (value, path) => {
    const given = text(value, path) ?? ''
    const found = words.find((each) => each === given.toLowerCase())
    if (found === undefined) throw refusal(`invalid ${what}: ${JSON.stringify(given)}`)
    return found
  }
}

export type Availability = 'active' | 'pause' | 'drain'

const availability: Decoder<Availability> = requiredWord('Availability', ['active', 'pause', 'drain'])

export const nodeSpecDecoder: Decoder<NodeSpec> = object<NodeSpec>({
  Name: text,
  Labels: always(labels, {}),
  Role: requiredWord('Role', ['worker', 'manager']),
  Availability: availability,
})

/**
 * Decodes the cluster's spec. A zero is dropped, because it means an absent value, which later gets a default. Only the fields that use
 * `pointer` keep a zero.
 */
export const swarmSpecDecoder: Decoder<SwarmSpec> = object<SwarmSpec>({
  Name: text,
  // An empty object removes all labels, but a request without labels keeps the cluster's settings.
  Labels: (value, path) => labels(value, path) ?? (value ? {} : undefined),
  Orchestration: object({ TaskHistoryRetentionLimit: pointer(integer, 0) }),
  Raft: object({
    SnapshotInterval: count,
    KeepOldSnapshots: pointer(count, 0),
    LogEntriesForSlowFollowers: count,
    ElectionTick: count,
    HeartbeatTick: count,
  }),
  Dispatcher: object({ HeartbeatPeriod: integer }),
  CAConfig: object<NonNullable<SwarmSpec['CAConfig']>>({
    NodeCertExpiry: integer,
    ExternalCAs: list(
      object({ Protocol: requiredWord('protocol', ['cfssl']), URL: text, Options: labels, CACert: text }),
    ),
    SigningCACert: text,
    SigningCAKey: text,
    ForceRotate: count,
  }),
  EncryptionConfig: object({ AutoLockManagers: flag }),
  TaskDefaults: object({ LogDriver: driver }),
})

export interface InitBody {
  readonly ListenAddr: string
  readonly AdvertiseAddr: string
  readonly DataPathAddr: string
  readonly DataPathPort: number
  /** the address pools; undefined if the request has no list. The docker CLI sends an empty list if the user names no pool. */
  readonly DefaultAddrPool: readonly string[] | undefined
  readonly SubnetSize: number
  readonly ForceNewCluster: boolean
  readonly AutoLockManagers: boolean
  readonly Availability: Availability
  readonly Spec: SwarmSpec
}

const availabilityOrActive: Decoder<Availability> = (value, path) =>
  value === null || value === undefined || value === '' ? 'active' : availability(value, path)

export const initDecoder: Decoder<InitBody> = object<InitBody>({
  ListenAddr: always(text, ''),
  AdvertiseAddr: always(text, ''),
  DataPathAddr: always(text, ''),
  DataPathPort: always(uint32, 0),
  DefaultAddrPool: (value, path) => texts(value, path) ?? (Array.isArray(value) ? [] : undefined),
  SubnetSize: always(uint32, 0),
  ForceNewCluster: always(flag, false),
  AutoLockManagers: always(flag, false),
  Availability: availabilityOrActive,
  Spec: always(swarmSpecDecoder, {}),
})

export interface JoinBody {
  readonly ListenAddr: string
  readonly AdvertiseAddr: string
  readonly DataPathAddr: string
  readonly RemoteAddrs: readonly string[]
  readonly JoinToken: string
  readonly Availability: Availability
}

export const joinDecoder: Decoder<JoinBody> = object<JoinBody>({
  ListenAddr: always(text, ''),
  AdvertiseAddr: always(text, ''),
  DataPathAddr: always(text, ''),
  RemoteAddrs: always(texts, []),
  JoinToken: always(text, ''),
  Availability: availabilityOrActive,
})

export const unlockDecoder: Decoder<{ readonly UnlockKey: string }> = object({ UnlockKey: always(text, '') })

/** The body of /networks/create. Its fields differ from those of the stored NetworkSpec. */
export interface NetworkCreateBody {
  readonly Name: string
  readonly Driver: string
  readonly Scope: string
  readonly EnableIPv4: boolean | undefined
  readonly EnableIPv6: boolean
  readonly Internal: boolean
  readonly Attachable: boolean
  readonly Ingress: boolean
  readonly ConfigOnly: boolean
  readonly ConfigFrom: { readonly Network?: string } | undefined
  readonly Options: Readonly<Record<string, string>>
  readonly Labels: Readonly<Record<string, string>>
  readonly IPAM:
    | {
        readonly Driver?: string
        readonly Options?: Readonly<Record<string, string>>
        readonly Config?: NonNullable<NetworkSpec['IPAMOptions']>['Configs'] & object
      }
    | undefined
}

export const networkCreateDecoder: Decoder<NetworkCreateBody> = object<NetworkCreateBody>({
  Name: always(text, ''),
  Driver: always(text, ''),
  Scope: always(text, ''),
  EnableIPv4: pointer(flag, false),
  EnableIPv6: always(flag, false),
  Internal: always(flag, false),
  Attachable: always(flag, false),
  Ingress: always(flag, false),
  ConfigOnly: always(flag, false),
  ConfigFrom: object({ Network: text }),
  Options: always(labels, {}),
  Labels: always(labels, {}),
  IPAM: object({
    Driver: text,
    Options: labels,
    Config: list(object({ Subnet: text, IPRange: text, Gateway: text, AuxiliaryAddresses: labels })),
  }),
})

export function networkSpecOf(body: NetworkCreateBody): NetworkSpec {
  return {
    Name: body.Name,
    Labels: body.Labels,
    DriverConfiguration: { Name: body.Driver || 'overlay', Options: body.Options },
    EnableIPv4: body.EnableIPv4 ?? true,
    ...(body.EnableIPv6 ? { EnableIPv6: true } : {}),
    ...(body.Internal ? { Internal: true } : {}),
    ...(body.Attachable ? { Attachable: true } : {}),
    ...(body.Ingress ? { Ingress: true } : {}),
    ...(body.IPAM && {
      IPAMOptions: {
        Driver: { Name: body.IPAM.Driver ?? 'default', ...(body.IPAM.Options && { Options: body.IPAM.Options }) },
        ...(body.IPAM.Config && { Configs: body.IPAM.Config }),
      },
    }),
    ...(body.ConfigFrom?.Network ? { ConfigFrom: { Network: body.ConfigFrom.Network } } : {}),
    Scope: 'swarm',
  }
}
