// Which data paths of a project stay in the folders that Compose had on a node.

import t, { type Test } from 'tap'
import type { ComposeFolder } from '../../src/api/rbac/moved-in.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { deployedProject } from '../../src/cli/commands/up/deployed-project.ts'
import { loadProject } from '../../src/cli/commands/up/load-project.ts'

interface Given {
  /** what Compose's containers have mounted below /srv/shop */
  readonly had?: readonly string[]
  readonly isEmpty?: boolean
  readonly Folders?: readonly Partial<ComposeFolder>[]
  readonly volumes?: readonly string[]
  readonly more?: string
}

/** The source of each mount, in a checkout that has only `data/rows`. */
function sources(t: Test, mounts: readonly string[], given: Given): readonly (string | undefined)[] {
  const { had = [], isEmpty = false, Folders = [], volumes = [], more = '' } = given
  const directory = t.testdir({ data: { rows: 'x' } })
  const text = `services: {db: {image: db, volumes: [${mounts.map((name, at) => `${name}:/m${at}`)}]${more}}}`
  const known = volumes.map((Name) => ({ Name }) as VolumeJson)
  const composeMounts = had.map((name) => ({ Path: `/srv/shop/${name}`, NodeID: 'n1', root: '/srv/shop', isEmpty }))
  const deployed = { ...deployedProject('shop', [], known, { Folders: Folders as ComposeFolder[] }), composeMounts }
  const settings = { directory, environment: {}, envFiles: [], isProject: true }
  const { model } = loadProject({ name: 'shop', files: [{ name: 'compose.yaml', text }], settings }, deployed)
  return model.services.get('db')!.volumes!.map(({ source }) => source)
}

const DATA = '/srv/shop/data'
const CASES: Readonly<Record<string, readonly [readonly string[], Given, readonly string[]]>> = {
  'a path that Compose had stays, and another gets a volume': [
    ['./data', './new'],
    { had: ['data'] },
    [DATA, 'dir-new'],
  ],
  'so does a file that this checkout lacks': [['./acme.json'], { had: ['acme.json'] }, ['/srv/shop/acme.json']],
  'a path inside it stays too': [['./data', './data/sub'], { had: ['data'] }, [DATA, `${DATA}/sub`]],
  'and one around it': [['./data', './data/sub'], { had: ['data/sub'] }, [DATA, `${DATA}/sub`]],
  'the cluster remembers the place': [
    ['./data'],
    { Folders: [{ Name: './data', Path: DATA, IsInVolume: false }] },
    [DATA],
  ],
  'a project that was moved earlier keeps its volume': [
    ['./data'],
    { had: ['data'], volumes: ['shop_dir-data'] },
    ['dir-data'],
  ],
  'data that has come here from an emptied folder fills a volume': [
    ['./data'],
    { had: ['data'], isEmpty: true },
    ['dir-data'],
  ],
  'an empty folder stays if this checkout has nothing either': [
    ['./new'],
    { had: ['new'], isEmpty: true },
    ['/srv/shop/new'],
  ],
  'a global service gets no folder of one node': [
    ['./data'],
    { had: ['data'], more: ', deploy: {mode: global}' },
    ['dir-data'],
  ],
}

for (const [name, [mounts, given, expected]] of Object.entries(CASES))
  t.test(name, async (t) => t.strictSame(sources(t, mounts, given), expected))
