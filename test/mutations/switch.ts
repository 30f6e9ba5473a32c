// Runs inside the mutated build. MUTATIONS lists the conditions to negate, and the file REACHED gets those that were evaluated.

import { appendFileSync } from 'node:fs'

const { MUTATIONS = '', REACHED } = process.env
const negated = new Set(MUTATIONS.split(',').filter(Boolean).map(Number))

export const reached = new Set<number>()

export function mutate(id: number, value: unknown): unknown {
  if (REACHED && !reached.has(id)) appendFileSync(REACHED, `${id}\n`)
  reached.add(id)
  return negated.has(id) ? !value : value
}
