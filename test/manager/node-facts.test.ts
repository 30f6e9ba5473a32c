// What the manager concludes from a node's description: its architecture, and the contents of its folders.

import t from 'tap'
import { EMPTY_FOLDER } from '../../src/api/mounts/bind-sources.ts'
import type { Node } from '../../src/api/objects.ts'
import { platformArchitecture } from '../../src/manager/tasks/architecture.ts'
import { commonContents } from '../../src/manager/tasks/bind-data.ts'
import { lacksDatabase } from '../../src/manager/tasks/former-folders.ts'
import { aNode } from '../support/objects.ts'

const path = '/srv/data'
const holding = (digest: string): Node => aNode('n1', { description: { BindContents: { [path]: digest } } })

t.test("a kernel's architecture becomes the platform of a build", async (t) => {
  t.same(['x86_64', 'aarch64', 'armv6l', 'armv8l'].map(platformArchitecture), ['amd64', 'arm64', 'arm/v6', 'arm/v7'])
})

t.test('a missing folder equals an empty one only if the engine creates it', async (t) => {
  const other = aNode('n2', { description: { BindSources: { [path]: 'missing' } } })
  t.equal(commonContents(holding(EMPTY_FOLDER), other, { path, isCreated: true }), EMPTY_FOLDER)
  t.equal(commonContents(holding(EMPTY_FOLDER), other, { path, isCreated: false }), undefined)
})

t.test('a folder with a few files has no database, unless that database may be small', async (t) => {
  t.equal(lacksDatabase(holding('few-files'), { directory: path, mayBeSmall: false }), true)
  t.equal(lacksDatabase(holding('few-files'), { directory: path, mayBeSmall: true }), false)
  t.equal(lacksDatabase(holding(EMPTY_FOLDER), { directory: path, mayBeSmall: true }), true)
})
