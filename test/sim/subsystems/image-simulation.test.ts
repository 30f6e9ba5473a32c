// Runs the simulator of images from peers.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { simulateImages } from './image-simulation.ts'

const SEEDS = quickOrFull([1], [1, 2, 1])

t.test(
  'a node gets the images of its tasks and no others, from nodes that may send them, and a seed repeats',
  async (t) => {
    const digests: string[] = []
    for (const seed of SEEDS) {
      const { failure, digest, copies, marks } = await simulateImages({ seed })
      t.equal(failure?.message, undefined, `node build/test/sim/main.js images:${seed}`)
      t.ok(copies > 0)
      t.ok(marks['links: direct'])
      t.ok(marks['images: from a container'])
      digests.push(digest)
    }
    t.equal(new Set(digests).size, new Set(SEEDS).size)
  },
)
