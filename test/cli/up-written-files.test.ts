// What `up` decides from the nodes' lists of written files. soak/projects/written-files.test.ts has real nodes.

import t from 'tap'
import type { WrittenFilesJson } from '../../src/api/mounts/written-files.ts'
import type { Context } from '../../src/cli/command.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { lateWriteWarnings } from '../../src/cli/commands/up/late-writes.ts'
import { type WrittenSite, withDeployedChoices, withSettledWrites } from '../../src/cli/commands/up/written-files.ts'
import { Flags } from '../../src/cli/line/flags.ts'

const LABEL = 'io.swarmctl.written-files'
const VOLUME = 'shop_app.written.1'
const Secrets = [{ SecretName: 'pack', File: { Name: 'files:1/1:rw:/conf' } }]
const SPEC = { Name: 'shop_app', TaskTemplate: { ContainerSpec: { Secrets } } }
const DESIRED = { services: [{ Spec: SPEC, Secrets }] } as unknown as DesiredStack
const PATH = { name: './conf', path: '/shop/conf', uses: [{ service: 'app', mount: { target: '/conf' } }] }

function siteOf(flags: Readonly<Record<string, readonly string[]>>, over: object = {}): WrittenSite {
  return {
    ...{ stack: 'shop', paths: [{ ...PATH, kind: 'files', writes: 'kept' }], current: [SPEC], plan: { Actions: [] } },
    ...{ volumes: [{ Name: VOLUME, Node: 'n2', Labels: {} }], flags: new Flags(new Map(Object.entries(flags))) },
    ...over,
  } as unknown as WrittenSite
}

function daemon(answer: WrittenFilesJson) {
  const said: string[] = []
  const stderr = { write: (text: string) => said.push(text) }
  return { said, context: { stderr, client: async () => ({ json: async () => answer }) } as unknown as Context }
}

t.test('a node that does not list its written files hides no edit', async (t) => {
  const up = async (site: WrittenSite) => {
    const { context, said } = daemon({ Files: [], SilentNodes: ['n2'] })
    const { services } = await withSettledWrites(context, DESIRED, site)
    return { said: said.join(''), label: services[0]!.Spec.Labels?.[LABEL] }
  }
  const edited = { plan: { Actions: [{ Base: 'pack', Name: 'pack-2' }] } }
  await t.rejects(up(siteOf({}, edited)), /n2 did not say.*--send .\/conf\n.*--use-volume shop_app.written.1/s)
  t.match(await up(siteOf({ 'use-volume': [VOLUME] }, edited)), { label: '{"/conf":"keep"}' })
  t.match(await up(siteOf({}, { ...edited, volumes: [] })), { said: 'n2 did not say' }, 'no write is known')
  t.match(await up(siteOf({})), { said: 'n2 did not say', label: '{}' }, 'a later up')
  const sent = await up(siteOf({ send: ['./conf'] }))
  t.equal(sent.label, '{"/conf":"send"}')
  t.notMatch(sent.said, 'has no edits')
})

t.test('a write that has missed the new data is named until the user leaves it', async (t) => {
  const { context } = daemon({ Files: [{ Volume: VOLUME, Target: '/conf', Path: 'b', Agreed: [] }], SilentNodes: [] })
  const up = async (over: object, leaving: readonly string[] = []) => {
    const site = siteOf({}, { paths: [{ ...PATH, kind: 'data' }], ...over })
    const desired = withDeployedChoices('shop', DESIRED, site.paths, site.current, leaving)
    return { spec: desired.services[0]!.Spec, warnings: await lateWriteWarnings(context, desired, site) }
  }
  const named = { warnings: [/shop_app has changed \/conf\/b .* --leave-volume shop_app.written.1$/] }
  t.match(await up({ volumes: [], current: [{ ...SPEC, Labels: { [LABEL]: '{}' } }] }), named, 'the first write')
  t.match(await up({}), named, 'a later up')
  const { spec, warnings } = await up({}, [VOLUME])
  t.same([warnings, (await up({ current: [spec] })).warnings], [[], []])
})
