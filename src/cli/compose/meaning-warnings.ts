// Warns about lines that `stack deploy` reads as Docker Swarm does, and so differently from `docker compose up`.

import { someOf } from '../../lib/text/some-of.ts'
import { absolute } from './canonical.ts'
import { isAwaitedToComplete } from './dependencies.ts'
import { readEnvFile } from './env-file.ts'
import type { ComposeModel, ServiceModel } from './model.ts'
import { StackSize } from './stack-size.ts'

const NAMED_VARIABLES = 3
/** A value in quotes, or one that a comment follows. */
const HAS_SYNTAX = /^(["']).*\1\s*$|[ \t]#/

/** @param only the services to deploy; empty: all */
export function meaningWarnings({ services }: ComposeModel, only: readonly string[]): readonly string[] {
  const chosen = [...services].filter(([name]) => only.length === 0 || only.includes(name))
  const warnings = chosen.flatMap(([name, service]) => [
    ...restartedOneShot(services, name, service),
    ...literalValues(service),
  ])
  return [...new Set(warnings)]
}

function restartedOneShot(
  services: ComposeModel['services'],
  name: string,
  { restart = '', deploy }: ServiceModel,
): readonly string[] {
  if (deploy?.mode?.endsWith('-job')) return []
  const condition = deploy?.restart_policy?.condition
  const remedy = 'To run it once, set deploy.restart_policy.condition to none or on-failure'
  if (isAwaitedToComplete(services, name)) {
    const always = deploy?.restart_policy ? condition === 'any' : ['always', 'unless-stopped'].includes(restart)
    return always
      ? [`service ${name}: others wait for its completion, but it is restarted whenever it ends. ${remedy}`]
      : []
  }
  return restart === 'no' && !condition
    ? [
        `service ${name}: it is restarted whenever it ends, because \`restart: "no"\` has no effect in a stack. ${remedy}`,
      ]
    : []
}

/** The text names no value, because it may be a password. */
function literalValues({ env_file = [], environment }: ServiceModel): readonly string[] {
  return env_file.flatMap(({ path, from, isPlain }) => {
    if (!isPlain) return []
    const names = [...readEnvFile(absolute(from, path), () => undefined, new StackSize())]
      .filter(([name, value]) => HAS_SYNTAX.test(value) && environment?.get(name) === value)
      .map(([name]) => name)
    if (names.length === 0) return []
    return `env file ${path}: quotes or a comment stay in the ${names.length === 1 ? 'value' : 'values'} of ${someOf(names, NAMED_VARIABLES)}. To read the file as Compose does, write \`env_file: [{path: ${path}}]\`; add \`format: raw\` to keep them`
  })
}
