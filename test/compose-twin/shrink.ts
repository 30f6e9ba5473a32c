// Makes a case smaller while it still breaks the same check.

import { FILES, type Service, servicesOf } from './project.ts'
import type { Case, Result } from './run-case.ts'

/** Tries once to leave out each command and each service, because a try takes seconds. */
export async function shrink(given: Case, found: Result, run: (given: Case) => Promise<Result>): Promise<Result> {
  let smallest: Case = { ...given, commands: given.commands.slice(0, found.commands) }
  let result = found
  const attempt = async (smaller: Case | undefined): Promise<void> => {
    if (!smaller) return
    const tried = await run(smaller)
    if (tried.breach?.check === found.breach?.check) [smallest, result] = [smaller, tried]
  }
  for (let at = found.commands - 2; at >= 0; at--)
    await attempt({ ...smallest, commands: smallest.commands.toSpliced(at, 1) })
  for (const { name } of servicesOf(given.project).toReversed()) await attempt(withoutService(smallest, name))
  return result
}

/** Undefined if a command names it, or a file would be empty. */
function withoutService({ project, commands }: Case, name: string): Case | undefined {
  const others = (services: readonly Service[]): readonly Service[] =>
    services
      .filter((one) => one.name !== name)
      .map((one) => ({ ...one, dependencies: one.dependencies.filter((other) => other.name !== name) }))
  const files = {
    'compose.yaml': others(project.files['compose.yaml']),
    'extra.yaml': others(project.files['extra.yaml']),
  }
  const isNeeded = commands.some(({ names }) => names.includes(name)) || FILES.some((file) => files[file].length === 0)
  return isNeeded ? undefined : { project: { ...project, files }, commands }
}
