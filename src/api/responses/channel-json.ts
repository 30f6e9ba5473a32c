// The JSON of notification channels in the API (`/swarmd/channels`). A client can write a channel's address, but never read it.

import { formatTime } from '../../lib/time/clock.ts'
import { LIMITS } from '../limits.ts'
import { CHANNEL_TYPES, type ChannelSettings, type ChannelType, isMuted } from '../notify/records.ts'
import type { Channel } from '../objects.ts'
import type { Severity } from '../observe/problems.ts'
import { stacksProblem } from '../rbac/user-json.ts'
import { type Decoder, object, text, texts, uint32 } from '../validation/decode.ts'
import { refusal } from '../validation/refusal.ts'

/** The body of `create`. */
export interface ChannelSpecJson {
  readonly Name?: string
  readonly Type?: string
  readonly Address?: string
  readonly ClusterName?: string
  readonly Stacks?: readonly string[]
  readonly Severity?: string
  readonly PeriodSeconds?: number
}

/** The body of `mute`. 0 seconds unmutes the channel. */
export interface MuteJson {
  readonly Seconds?: number
}

export interface ChannelJson {
  readonly ID: string
  readonly CreatedAt: string
  readonly Spec: Required<Omit<ChannelSpecJson, 'Address'>>
  /** the number of problems for which the channel has not yet got a "resolved" message */
  readonly Open: number
  /** when the mute ends (RFC 3339); empty unless the channel is muted */
  readonly MutedUntil: string
  /** `At`: when the last message was delivered, or when the current series of failures or of heartbeats began. */
  readonly Outcome?: { readonly At: string; readonly Error: string }
}

/** The answer of `test`. */
export interface TestJson {
  /** why the test failed; empty if the receiver has accepted the message */
  readonly Error: string
}

export const SEVERITIES: readonly Severity[] = ['warning', 'critical']
const DEFAULT_PERIOD_SECONDS = 60
const NAME = /^[a-zA-Z0-9][\w.-]{0,63}$/

export const channelSpecDecoder: Decoder<ChannelSpecJson> = object<ChannelSpecJson>({
  Name: text,
  Type: text,
  Address: text,
  ClusterName: text,
  Stacks: texts,
  Severity: text,
  PeriodSeconds: uint32,
})

export const muteDecoder: Decoder<MuteJson> = object<MuteJson>({ Seconds: uint32 })

export function channelJson(channel: Channel, wallMs: number): ChannelJson {
  const { name, type, clusterName, stacks, severity, periodMs, mutedUntilMs, outcome } = channel
  return {
    ID: channel.id,
    CreatedAt: channel.meta.createdAt,
    Spec: {
      Name: name,
      Type: type,
      ClusterName: clusterName,
      Stacks: stacks,
      Severity: severity,
      PeriodSeconds: periodMs / 1_000,
    },
    Open: channel.alerts.length,
    MutedUntil: isMuted(channel, wallMs) ? formatTime(mutedUntilMs) : '',
    ...(outcome && { Outcome: { At: formatTime(outcome.atMs), Error: outcome.error } }),
  }
}

/**
 * Errors never quote a value, because the user may have put the secret address into the wrong field.
 * @throws {CodedError} INVALID_PARAMETER
 */
export function settingsFromJson(spec: ChannelSpecJson, clusterId: string): ChannelSettings {
  const { Name = '', ClusterName = clusterId.slice(0, 12), Stacks = [], Severity = 'warning' } = spec
  const rule = 'use up to 64 letters, digits, "_", "." and "-", and begin with a letter or digit'
  if (!NAME.test(Name)) throw refusal(`invalid channel name: ${rule}`)
  if (!NAME.test(ClusterName)) throw refusal(`invalid cluster name: ${rule}`)
  const type = CHANNEL_TYPES.find((known) => known === spec.Type)
  if (!type) throw refusal(`invalid type: must be one of ${CHANNEL_TYPES.join(', ')}`)
  const severity = SEVERITIES.find((known) => known === Severity)
  if (!severity) throw refusal(`invalid severity: must be one of ${SEVERITIES.join(', ')}`)
  const problem = Stacks.some((stack) => stack.includes('/'))
    ? 'invalid stack name: it has a "/"'
    : stacksProblem(Stacks)
  if (problem !== undefined) throw refusal(problem)
  if (type === 'heartbeat' && (Stacks.length > 0 || severity !== 'warning'))
    throw refusal('a heartbeat tells no problems, so it takes neither stacks nor a severity')
  return {
    name: Name,
    type,
    address: checkedAddress(type, spec.Address?.trim() ?? ''),
    clusterName: ClusterName,
    stacks: [...new Set(Stacks)].sort(),
    severity,
    periodMs: periodSeconds(type, spec.PeriodSeconds) * 1_000,
  }
}

function checkedAddress(type: ChannelType, address: string): string {
  if (address === '') throw refusal('the address is empty')
  if (address.length > LIMITS.channelAddressCharacters)
    throw refusal(`the address has more than ${LIMITS.channelAddressCharacters} characters`)
  if (/[\s\p{C}]/u.test(address)) throw refusal('the address has a blank, a second line or a control character')
  if (!/^https?:\/\//i.test(address)) throw refusal('the address must begin with https:// or http://')
  // A "#" in the password would cut the URL short, so that the user name would be read as the host.
  if (!URL.canParse(address) || address.includes('#'))
    throw refusal('the address is no valid URL: in a password, write "/" as %2F, "?" as %3F and "#" as %23')
  const url = new URL(address)
  if (type !== 'ntfy') return url.href
  url.pathname = url.pathname.replace(/\/$/, '')
  if (url.pathname === '/') throw refusal('the address of ntfy must end with a topic')
  return url.href
}

function periodSeconds(type: ChannelType, given: number | undefined): number {
  if (type !== 'heartbeat' && given) throw refusal('only a heartbeat has a period')
  if (type !== 'heartbeat') return 0
  const seconds = given || DEFAULT_PERIOD_SECONDS
  if (seconds < 5 || seconds > 86_400) throw refusal('the period must be between 5s and 24h')
  return seconds
}
