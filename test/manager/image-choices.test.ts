// Which images a backup stores, and whose word it takes for their content.

import t from 'tap'
import { type ImageSource, imageChoices } from '../../src/manager/backups/image-choices.ts'
import { aNode } from '../support/objects.ts'

const [A, B] = ['a'.repeat(25), 'b'.repeat(25)] as const
const BUILT = 'swarmctl.invalid/shop/web'

/** The id of a manager begins with `m`. */
function on(id: string, name: string, fingerprint: string, isPulled = false): ImageSource {
  const node = aNode(id, { role: id.startsWith('m') ? 'manager' : 'worker' })
  return { node, image: { name, id: fingerprint, fingerprint, isPulled } }
}

function chosen(name: string, found: readonly ImageSource[], isNeverPulled = false): readonly string[] {
  return imageChoices([{ name, owner: 'shop', isCurrent: true, isNeverPulled }], found).map(
    ({ name, sources, isUnverified }) =>
      `${name} from ${sources.map(({ node }) => node.id).join()}${isUnverified ? ', unverified' : ''}`,
  )
}

t.test('a pulled image is stored only for a service that never pulls', async (t) => {
  t.same(chosen('app', [on('m1', 'app', A, true), on('w1', 'app', A)]), [])
  t.same(chosen('app', [on('m1', 'app', A, true)], true), ['app from m1'])
})

t.test("a worker's word counts only if no manager has the image", async (t) => {
  t.same(chosen('app', [on('a1', 'app', B, true), on('m1', 'app', A)]), ['app from m1'])
  t.same(chosen('app', [on('w1', 'app', A)]), ['app from w1, unverified'])
})

t.test('each platform of a built image comes from a node whose content matches the name', async (t) => {
  const both = `${BUILT}:${A}-${B}`
  const found = [on('w1', both, A), on('w2', both, 'c'.repeat(25)), on('w3', both, B), on('m1', `${BUILT}:${B}`, B)]
  t.same(chosen(both, found), [`${BUILT}:${A} from w1`, `${BUILT}:${B} from m1,w3`])
})
