// Runs the simulator of web certificates.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { simulateCertificates } from './certificate-simulation.ts'

const SEEDS = quickOrFull([1], [1, 2, 1])

t.test('valid certificates stay, staging breaks no site, orders slow down, and a seed repeats', async (t) => {
  const digests: string[] = []
  for (const seed of SEEDS) {
    const { failure, digest } = await simulateCertificates({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js certificates:${seed}`)
    digests.push(digest)
  }
  t.equal(new Set(digests).size, new Set(SEEDS).size)
})
