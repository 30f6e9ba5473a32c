import type { ComposeModel } from './model.ts'

export const SETTINGS_KEY = 'x-swarmctl'

/** Reads a setting of the whole stack from `x-swarmctl`. That key is a Compose extension, so that Docker's tools still accept the file. */
export function releaseSetting({ extensions }: ComposeModel, name: 'keep_scale' | 'rollback_on_failure'): boolean {
  const settings = extensions?.get(SETTINGS_KEY)
  return settings instanceof Map && settings.get(name) === true
}
