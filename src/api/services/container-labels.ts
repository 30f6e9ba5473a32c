// Reads the container options among a service's labels.

import { compareText } from '../../lib/text/compare-text.ts'
import type { EngineFields } from '../settings/container-values.ts'
import { CONTAINER_LABEL_PREFIX, CONTAINER_OPTIONS } from '../settings/containers.ts'
import { type Setting, validValue, valueProblem } from '../settings/setting.ts'
import { settingOf } from '../settings/table.ts'
import type { Labels } from '../spec.ts'
import { isRecord } from '../specs/spec-equality.ts'

export const containerLabel = (name: string): string => `${CONTAINER_LABEL_PREFIX}${name}`

const BY_LABEL: ReadonlyMap<string, Setting<EngineFields>> = new Map(
  CONTAINER_OPTIONS.map((option) => [option.label, option]),
)

/** Why the value of a container option is invalid; undefined if it is valid. */
export function containerOptionProblem(label: string, value: string): string | undefined {
  const option = BY_LABEL.get(label)
  return option && valueProblem(option, label, value)
}

/** The first label that gives the container access to the host; undefined if no label does. */
export function powerfulLabel(
  labels: Labels | undefined,
): { readonly label: string; readonly summary: string } | undefined {
  for (const [label, value] of Object.entries(labels ?? {})) {
    const option = settingOf('service', label)
    const needs = option?.needsHostAccess
    if (option && (needs === true || needs?.(value))) return { label, summary: option.help }
  }
  return undefined
}

/** The fields that the labels set in the body of POST /containers/create. Invalid labels are ignored. */
export function engineFields(labels: Labels | undefined): Required<EngineFields> {
  const config: Record<string, unknown> = {}
  const hostFields: Record<string, unknown> = {}
  for (const label of Object.keys(labels ?? {}).sort()) {
    const option = BY_LABEL.get(label)
    const fields = option && validValue(option, label, labels![label]!)
    Object.assign(config, fields?.config)
    for (const [name, value] of Object.entries(fields?.host ?? {})) {
      const earlier = hostFields[name]
      hostFields[name] = Array.isArray(earlier) && Array.isArray(value) ? [...earlier, ...value] : value
    }
  }
  return { config, host: hostFields }
}

/** Whether the old and the new labels of a service have equal container options, so that no task has to be replaced. */
export function sameContainerOptions(a: Labels | undefined, b: Labels | undefined): boolean {
  const labels = Object.keys({ ...a, ...b }).filter((label) => label.startsWith(CONTAINER_LABEL_PREFIX))
  return labels.every((label) => a?.[label] === b?.[label] || meaningOf(label, a) === meaningOf(label, b))
}

/** The same text for all spellings of an option's value. No list or map among the options has an order that matters. */
function meaningOf(label: string, labels: Labels | undefined): string | undefined {
  const [option, value] = [BY_LABEL.get(label), labels?.[label]]
  return value === undefined ? undefined : unordered((option && validValue(option, label, value)) ?? value)
}

function unordered(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(unordered).sort(compareText).join()}]`
  if (!isRecord(value)) return JSON.stringify(value)
  return unordered(Object.entries(value).map(([name, one]) => `${JSON.stringify(name)}:${unordered(one)}`))
}
