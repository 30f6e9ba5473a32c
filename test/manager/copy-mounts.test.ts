// A copy may not write to the data of others, nor replace their secrets.

import t from 'tap'
import type { MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL, VERSION_OF_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { createSecret, updateLabels } from '../../src/manager/control/secrets-configs.ts'
import { checkCopyMounts, checkMountsIfCopy } from '../../src/manager/specs/copy-mounts.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { Store } from '../../src/manager/store/store.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aCopy, anOpenCopy } from '../support/a-copy.ts'
import { aNode, aService } from '../support/objects.ts'
import { ReleasedStack } from './support/released-stack.ts'

const volume = (Source: string): MountSpec => ({ Type: 'volume', Source, Target: '/d' })
const bind = (Source: string): MountSpec => ({ Type: 'bind', Source, Target: '/d' })
const driven = (name: string, Options: Record<string, string>, Name = 'local'): MountSpec => ({
  ...volume(name),
  VolumeOptions: { DriverConfig: { Name, Options } },
})
const nfs = (name: string, path: string, server = 'nas'): MountSpec =>
  driven(name, { type: 'nfs', o: `addr=${server},rw`, device: `:${path}` })

function db(stack: string, mount: MountSpec): ServiceSpec {
  return {
    Name: `${stack}_db`,
    Labels: { [STACK_LABEL]: stack },
    Mode: { Replicated: { Replicas: 2 } },
    TaskTemplate: { ContainerSpec: { Image: 'ok', Mounts: [mount] } },
  }
}

/** @param source a mount of the source's service, or the record that is left of the source after `down` */
function refusal(source: MountSpec | Parameters<typeof newVolume>[1], own: MountSpec): string {
  const store = new Store()
  const object = 'nodeId' in source ? newVolume('v', source) : aService('s', { spec: db('shop', source) })
  store.restore(1, [aNode('n1', { description: { Hostname: 'n1' } }), object])
  try {
    checkCopyMounts(store, 'staging', aCopy(), [db('staging', own)])
    return ''
  } catch (error) {
    return String(error)
  }
}

t.test('a copy may not write to what its source mounts, under whatever name', async (t) => {
  const cases: readonly (readonly [MountSpec, MountSpec, string])[] = [
    [volume('data'), volume('data'), '"name" and "external"'],
    [{ ...volume('data'), ReadOnly: true }, volume('data'), '"name"'],
    [bind('/srv/pg'), bind('/srv//pg/'), 'that folder'],
    [bind('/srv/pg'), bind('/srv'), 'the folder /srv/pg'],
    [bind('/srv/pg'), bind('/srv/pg/wal'), 'the folder /srv/pg'],
    [bind('/srv/pg'), driven('staging_data', { o: 'bind', device: '/srv/pg' }), '"driver_opts"'],
    [volume('shop_data'), bind('/var/lib/docker/volumes/shop_data/_data'), 'that volume'],
    [nfs('shop_data', '/shop'), nfs('staging_data', '/shop/db'), 'the same storage'],
    [nfs('shop_data', '/shop'), driven('staging_data', { type: 'nfs4', device: 'NAS:/' }), 'the same storage'],
    [driven('a1', { type: 'ext4', device: '/dev/sdb' }), driven('b1', { device: '/dev/sdb' }), 'the same storage'],
    [driven('a1', { sshcmd: 'h:/d' }, 'sshfs'), driven('b1', { sshcmd: 'h:/d' }, 'sshfs'), 'the same storage'],
    [volume('data-2'), volume('data-{{.Task.Slot}}'), 'data-2'],
    [bind('/srv/{{.Node.Hostname}}'), bind('/srv/{{.Node.Hostname}}'), '/srv/n1'],
  ]
  for (const [source, own, text] of cases) {
    t.match(refusal(source, own), /service staging_db would write to \S+ at \/d, but service shop_db mounts/)
    t.match(refusal(source, own), text)
    t.equal(refusal(source, { ...own, ReadOnly: true }), '')
  }
})

t.test('places of its own and system paths are allowed', async (t) => {
  const alike = [
    bind('/etc/localtime'),
    bind('/srv/{{.Service.Name}}'),
    volume('{{.Task.Name}}'),
    volume(''),
    driven('', { type: 'tmpfs', device: 'tmpfs' }),
    driven('', { size: '10' }, 'ebs'),
  ]
  for (const mount of alike) t.equal(refusal(mount, mount), '')
  t.equal(refusal(bind('/srv/pg'), bind('/srv/pg2')), '')
  t.equal(refusal(nfs('shop_data', '/shop'), nfs('staging_data', '/staging')), '')
  t.equal(refusal(nfs('shop_data', '/shop'), nfs('staging_data', '/shop', 'other')), '')
})

t.test('the data of a source that is down stays its own', async (t) => {
  const left = { nodeId: 'n1', storage: 'plain', presence: 'present', stamp: '' } as const
  const slots = [{ service: 'shop_db', serviceId: 's', slot: 1, stack: 'shop' }]
  const spec = { Name: 'data', Labels: { [STACK_LABEL]: 'shop' } }
  t.match(refusal({ ...left, spec: { Name: '/srv/pg', Labels: {} }, slots }, bind('/srv')), 'shop_db has its data in')
  t.match(refusal({ ...left, spec }, volume('data')), 'stack shop has its data in that volume')
  t.match(refusal({ ...left, spec, storage: 'shared' }, nfs('own', '/x')), 'cannot be checked while shop is down')
})

t.test('later deployments and updates of a copy are checked too, and no other stack is', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.cluster.create('live_db', db('live', volume('data')))
  await shop.deploy([db('shop', volume('data'))])
  await shop.deploy([db('shop', volume('own'))])
  await shop.cluster.write(storingCopy(shop.cluster.store, 'shop', anOpenCopy({}, 'live'), 'mark', 0))
  await t.rejects(shop.submit([db('shop', volume('data'))]), /shop is a copy/)
  await t.rejects(
    shop.update('shop_db', () => db('shop', volume('data'))),
    /shop is a copy/,
  )
})

t.test("a copy neither replaces nor takes over another stack's secret, but replaces its own", async (t) => {
  const shop = await ReleasedStack.start(t)
  const { store } = shop.cluster
  await shop.cluster.write(storingCopy(store, 'staging', aCopy(), 'mark', 0))
  const create = (stack: string, Name: string, base = Name): Promise<string> =>
    shop.request((context) =>
      createSecret(context, { Name, Data: 'eA==', Labels: { [STACK_LABEL]: stack, [VERSION_OF_LABEL]: base } }),
    )
  const { meta } = store.get('secret', await create('shop', 'key'))!
  await t.rejects(create('staging', 'key.2', 'key'), /may not replace the secret key.*"name"/)
  const relabelled = { Name: 'key', Labels: { [STACK_LABEL]: 'staging' } }
  await t.rejects(
    shop.request((context) => updateLabels(context, 'secret', 'key', meta.version, relabelled)),
    /may not take over/,
  )
  await create('staging', 'own')
  await t.resolves(create('staging', 'own.2', 'own'))
})

t.test("the source may not write to its copy's data, but may read it, and another stack is not asked", async (t) => {
  const store = new Store()
  const spec = { Name: '/srv/staging', Labels: { [STACK_LABEL]: 'staging' } }
  store.restore(1, [newVolume('v', { spec, nodeId: 'n1', storage: 'fixed' })])
  const [mark] = storingCopy(store, 'staging', aCopy(), 'mark', 0)
  store.restore(2, [...store.list('volume'), ...(mark?.kind === 'create' ? [mark.object] : [])])
  t.throws(() => checkMountsIfCopy(store, db('shop', bind('/srv/staging/pg'))), /has the data of its copy staging/)
  t.doesNotThrow(() => checkMountsIfCopy(store, db('shop', { ...bind('/srv/staging'), ReadOnly: true })))
  t.doesNotThrow(() => checkMountsIfCopy(store, db('shop', bind('/srv'))))
  t.doesNotThrow(() => checkMountsIfCopy(store, db('blog', bind('/srv/staging'))))
})
