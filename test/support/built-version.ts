// The versions of the programs that were built.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'

export interface BuiltVersion {
  readonly version: string
  readonly packageVersion: string
}

export function builtVersion(dist: string = join(projectRoot, 'dist')): BuiltVersion {
  const [, json = ''] = /^const SWARMCTL_BUILD = (.*);$/m.exec(readFileSync(join(dist, 'swarmd.mjs'), 'utf8')) ?? []
  return JSON.parse(json) as BuiltVersion
}
