// Runs 5,000 fresh generated cases (sim/cases/), half of them in each of two processes. SEED is the first seed, ROUNDS the thousands of cases.

import { execFile } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const MAIN = fileURLToPath(new URL('../sim/cases/main.js', import.meta.url))
const firstSeed = Number(process.env.SEED ?? randomInt(2 ** 31))
const half = Math.ceil(Number(process.env.ROUNDS ?? 5) * 500)
t.setTimeout(0)
t.comment(`SEED=${firstSeed} repeats this run`)

async function runFrom(seed: number): Promise<void> {
  const args = [MAIN, '--seed', `${seed}`, '--count', `${half}`]
  const [error, output] = await new Promise<[Error | null, string]>((resolve) =>
    execFile(process.execPath, args, (failed, stdout, stderr) => resolve([failed, stdout + stderr])),
  )
  t.comment(output)
  // The runner prints no comments, so a failure carries the seeds and their commands itself.
  t.same(error ? output.split('\n') : [], [], `${half} cases from seed ${seed} pass`)
}

await Promise.all([runFrom(firstSeed), runFrom(firstSeed + half)])
