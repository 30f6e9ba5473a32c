// What `up` decides from the nodes' lists of written files. soak/projects/written-files.test.ts has real nodes.

import { writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import type { WrittenFilesJson } from '../../src/api/mounts/written-files.ts'
import type { Context } from '../../src/cli/command.ts'
import type { DesiredStack } from '../../src/cli/commands/stack/desired-stack.ts'
import { lateWriteWarnings } from '../../src/cli/commands/up/late-writes.ts'
import { type WrittenSite, withDeployedChoices, withSettledWrites } from '../../src/cli/commands/up/written-files.ts'
import { Flags } from '../../src/cli/line/flags.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { quick, servedProject } from './served-project.ts'
import { virtualProject } from './virtual-project.ts'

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

/** A project with a writable file, deployed before the cluster could keep its changes. */
async function upgraded(test: Test) {
  const project = await virtualProject(test, LEVELS.writtenFiles - 1)
  const { cluster, served, up } = project
  const edit = (text: string): void => writeFileSync(`${served.folder}/site.conf`, text)
  const mount = 'volumes: ["./site.conf:/site.conf"]'
  const services = {
    report: `image: "ok:exit-100", deploy: {mode: replicated-job}, ${mount}`,
    web: `image: "ok:exit-9000000", pre_start: [{image: "ok:exit-100"}], ${mount}`,
  }
  edit('one')
  test.match(await up(services), { exitCode: 0 })
  await cluster.write([updateTo({ ...cluster.store.cluster()!, featureLevel: LEVELS.writtenFiles })])
  cluster.events.length = 0
  return { ...project, services, edit }
}

t.test('the label that an unchanged up adds after an upgrade runs no step and no job again', async (t) => {
  const { up, cluster, services } = await upgraded(t)
  t.match(await up(services), { exitCode: 0 })
  t.strictSame(
    cluster.events.flatMap(({ old, new: task }) => (!old && task?.kind === 'task' ? task.serviceName : [])),
    [],
  )
  t.equal(cluster.store.byName('service', 'shop_web')?.spec.Labels?.[LABEL], '{}')
})

t.test('restart sends an edit to a service that still lacks the label', async (t) => {
  const { compose, running, edit } = await upgraded(t)
  const packs = () => running('web').map(({ spec }) => spec.ContainerSpec?.Secrets?.[0]?.SecretID)
  const before = packs()
  edit('two')
  t.match(await compose('restart', 'web'), { exitCode: 0, stderr: /^(?!.*have not arrived)/s })
  t.equal(packs().length, 1)
  t.strictNotSame(packs(), before)
})

t.test('after an upgrade, a deployer still deploys beside a locked service', async (t) => {
  const { compose, write, up, upAsCi, served, store } = await servedProject(t, LEVELS.writtenFiles - 1)
  const version = (V: number, more: object = {}, mounts: object = {}): void => {
    const depends_on = { web: { condition: 'service_started', required: false } }
    const proxy = quick({ volumes: ['/etc/ssl:/etc/ssl', './site.conf:/site.conf'], depends_on, ...more })
    compose({ services: { proxy, web: quick({ environment: { V } }) }, 'x-swarmctl': { mounts } })
  }
  write('site.conf', 'one')
  version(1)
  t.match(await up(), { exitCode: 0 })
  await served.cluster.write([updateTo({ ...store.cluster()!, featureLevel: LEVELS.writtenFiles })])
  const locked = { exitCode: 1, said: 'so a deployer may not change it' }
  version(2, { user: 'a' })
  t.match(await upAsCi(), locked, 'another change')
  version(2, {}, { './site.conf': 'files' })
  t.match(await upAsCi(), locked, 'a choice')
  version(2)
  t.match(await upAsCi(), { exitCode: 0 })
})
