// Which image a service gets after `down SERVICE`, if other services have its tag.

import t from 'tap'
import type { ReleaseJson } from '../../src/api/releases/json.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { type ImageFate, withSiblingImages } from '../../src/cli/commands/up/kept-images.ts'

/** The version of each service; 0 is the tag without a digest. */
type Versions = Readonly<Record<string, number>>

function image(version: number): string {
  return version === 0 ? 'shop:latest' : `shop:latest@sha256:${String(version).repeat(64)}`
}

function specs(versions: Versions): readonly ServiceSpec[] {
  return Object.entries(versions).map(([Name, one]) => ({
    Name,
    TaskTemplate: { ContainerSpec: { Image: image(one) } },
  }))
}

function returning(name: string, number: number, ran: Versions): readonly [string, ImageFate] {
  const Services = Object.entries(ran).map(([Name, one]) => ({ Name, Image: image(one) }))
  return [name, { kept: image(ran[name]!), release: { Number: number, Services } as unknown as ReleaseJson }]
}

function workerImage(ran: Versions, current: Versions, wanted: Versions, ...more: (readonly [string, ImageFate])[]) {
  const fates = new Map([returning('worker', 1, ran), ...more])
  return withSiblingImages(fates, specs({ worker: 9, ...wanted }), specs(current)).get('worker')?.kept
}

const BOTH = { app: 1, worker: 1 }

t.test('it follows a service that has changed since, or that changes now', async (t) => {
  t.equal(workerImage(BOTH, { app: 2 }, {}), image(2))
  t.equal(workerImage(BOTH, { app: 2 }, { app: 0 }), image(2))
  t.equal(workerImage(BOTH, { app: 1 }, { app: 2 }), image(2))
  t.equal(workerImage(BOTH, {}, { app: 9 }, returning('app', 3, { app: 2 })), image(2), 'also if that returns too')
})

t.test('otherwise it keeps its image', async (t) => {
  t.equal(workerImage(BOTH, {}, {}), image(1))
  t.equal(workerImage(BOTH, { app: 1 }, { app: 1, added: 9 }), image(1))
  t.equal(workerImage({ app: 1, worker: 2 }, { app: 1 }, { app: 1 }), image(2), 'it was ahead before')
})
