// A project loads although an env file is missing, because most commands do not need it. Those that do ask here first.

import type { ComposeModel } from './model.ts'

/** @throws {ComposeError} if an env file of one of these services cannot be read */
export function requireEnvFiles({ services }: ComposeModel, keys: Iterable<string>): void {
  for (const key of keys) {
    const fault = services.get(key)?.envFileFault
    if (fault) throw fault
  }
}
