// Runs inside the mutated build. MUTATION names the condition to negate, and the file REACHED gets those that were evaluated.

import { appendFileSync } from 'node:fs'

const { MUTATION, REACHED } = process.env
const active = Number(MUTATION)

export const reached = new Set<number>()

export function mutate(id: number, value: unknown): unknown {
  if (REACHED && !reached.has(id)) appendFileSync(REACHED, `${id}\n`)
  reached.add(id)
  return id === active ? !value : value
}
