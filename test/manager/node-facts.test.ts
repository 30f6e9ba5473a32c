// What the manager concludes from a node's description: its architecture, and the contents of its folders.

import t from 'tap'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import { platformArchitecture } from '../../src/manager/tasks/architecture.ts'
import { hasSameFolder } from '../../src/manager/tasks/bind-data.ts'
import { aNode } from '../support/objects.ts'

const path = '/srv/data'

t.test("a kernel's architecture becomes the platform of a build", async (t) => {
  t.same(['x86_64', 'aarch64', 'armv6l', 'armv8l'].map(platformArchitecture), ['amd64', 'arm64', 'arm/v6', 'arm/v7'])
})

t.test('a missing folder equals an empty one only if the engine creates it', async (t) => {
  const other = aNode('n2', { description: { BindSources: { [path]: 'missing' } } })
  t.equal(hasSameFolder(other, { path, isCreated: true }, EMPTY_FOLDER), true)
  t.equal(hasSameFolder(other, { path, isCreated: false }, EMPTY_FOLDER), false)
})
