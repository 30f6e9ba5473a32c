// Turns GET /info into a node description, as Swarm shows it.

import type { NodeDescription } from '../../api/spec.ts'
import { cut } from '../../lib/go-text/strconv.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { SecurityInfo } from './engine-security.ts'

export interface EngineInfo extends SecurityInfo {
  readonly Name: string
  readonly OSType: string
  readonly Architecture: string
  readonly NCPU: number
  readonly MemTotal: number
  readonly ServerVersion: string
  readonly LoggingDriver?: string
  readonly LiveRestoreEnabled?: boolean
  readonly Labels: readonly string[] | null
  readonly Plugins: Readonly<Record<string, readonly string[] | null>> | null
}

export interface EnginePlugin {
  readonly Type: string
  readonly Name: string
}

/** @param more plugins that the engine can use but does not list */
export function nodeDescription(info: EngineInfo, more: readonly EnginePlugin[] = []): NodeDescription {
  const told = ['Volume', 'Network', 'Authorization', 'Log'].flatMap((type) =>
    (info.Plugins?.[type] ?? []).map((name) => ({ Type: type, Name: name })),
  )
  const plugins = [...new Map([...told, ...more].map((one) => [`${one.Type} ${one.Name}`, one])).values()]
  const labels = (info.Labels ?? []).map((label) => cut(label, '='))
  return {
    Hostname: info.Name,
    Platform: { Architecture: info.Architecture, OS: info.OSType },
    Resources: { NanoCPUs: info.NCPU * 1e9, MemoryBytes: info.MemTotal },
    Engine: {
      EngineVersion: info.ServerVersion,
      Labels: Object.fromEntries(labels.map(({ before, after }) => [before, after])),
      Plugins: plugins.sort((a, b) => compareText(a.Type, b.Type) || compareText(a.Name, b.Name)),
    },
  }
}
