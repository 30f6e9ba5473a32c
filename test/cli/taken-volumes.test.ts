// Which volumes a deployer may mount after an admin has moved a project in, and what `stack allow --volume` adds.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { authorizeRestore } from '../../src/manager/rbac/authorize-restore.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { quick, servedProject } from './served-project.ts'

const OK = { exitCode: 0 }
const refusedFor = (name: string, stack = 'shop') => ({
  exitCode: 1,
  said: new RegExp(`rule foreign-volume.* An admin can allow it: swarmctl .*stack allow ${stack} --volume ${name}\\n`),
})

/** The project with a volume that Compose has left on n1. */
async function moved(t: Test, name: string, featureLevel?: number) {
  const project = await servedProject(t, featureLevel)
  const addVolume = (Name: string, nodeId = 'n1', of = 'shop') => {
    const spec = { Name, Labels: of === '' ? {} : { 'com.docker.compose.project': of } }
    const object = newVolume(`${Name}-${nodeId}`, { spec, nodeId, storage: 'plain', presence: 'present' })
    return project.served.cluster.write([{ kind: 'create', object }])
  }
  await addVolume(name)
  const version = (V: number, data: object = {}, mount = 'data:/data'): void =>
    project.compose({
      services: { db: quick({ environment: { V }, volumes: [mount] }) },
      volumes: { data: { name, ...data } },
    })
  const ownerOf = async (volume: string): Promise<string> =>
    (await project.run(`volume inspect --format {{.Owner}} ${volume}`)).said.trim()
  const restore = (volume: string, stack = 'shop'): string =>
    authorizeRestore(
      project.store,
      { role: 'deployer', stacks: [stack] },
      project.store.volumesNamed(volume)[0]!,
      false,
    )
  return { ...project, addVolume, version, ownerOf, restore }
}

for (const [name, mount] of [
  ['shop_data', 'data:/data'],
  ['pgdata', 'data:/data'],
  ['shop_data', 'data:/data:ro'],
] as const)
  t.test(`after an admin's up, a deployer works with ${name} at ${mount}`, async (t) => {
    const { version, up, upAsCi, run } = await moved(t, name)
    version(1, {}, mount)
    t.match(await upAsCi(), refusedFor(name), 'not before')
    t.match(await up(), OK)
    version(2, {}, mount)
    t.match(await upAsCi(), OK)
    t.match(await run('--as ci stack rollback -q shop'), OK)
    t.match(await run('--as ci down -f FILE'), OK)
    t.match(await upAsCi(), OK, 'after down')
  })

t.test('a project that an earlier version has moved needs no act of an admin', async (t) => {
  const { version, up, upAsCi, run, served, store } = await moved(t, 'shop_data')
  version(1)
  await up()
  await served.cluster.write([updateTo({ ...store.volumesNamed('shop_data')[0]!, owner: undefined })])
  await run('--as ci down -f FILE')
  t.match(await upAsCi(), OK)
})

t.test('an external volume needs a permission, which no file can make last', async (t) => {
  const { version, up, upAsCi, run } = await moved(t, 'media')
  version(1, { external: true })
  t.match(await up(), OK)
  for (const data of [{ external: true }, {}]) {
    version(2, data)
    t.match(await upAsCi(), refusedFor('media'))
  }
  t.match(await run('stack allow shop --volume media'), OK)
  t.match(await run('--as ci stack exceptions'), { said: /^shop +volume +media$/m })
  t.match(await upAsCi(), OK, 'the deployer declares it')
  t.match(await run('service update -d --force shop_db'), OK)
  t.match(await run('stack disallow shop --volume media'), {
    said: /shop_db still mounts the volume media.*cannot change/,
  })
  version(3)
  t.match(await upAsCi(), refusedFor('media'))
  await run('--as ci down -f FILE')
  t.match(await upAsCi(), refusedFor('media'), 'nor does the claim of its replica count')
})

t.test('data of the same name on another node is not given with it', async (t) => {
  const { version, up, upAsCi, addVolume } = await moved(t, 'shop_data')
  version(1)
  await up()
  await addVolume('shop_data', 'n2')
  version(2)
  t.match(await upAsCi(), refusedFor('shop_data'))
})

t.test('a second stack needs a permission, which does not lock the first one out', async (t) => {
  const { version, up, upAsCi, run, restore } = await moved(t, 'shared')
  await run('user create editor --role deployer --stack blog')
  const blog = () => run('--as editor up -q --resolve-image never -f FILE -p blog')
  version(1)
  await up()
  t.equal(restore('shared'), 'shop')
  t.match(await up('-p blog'), OK)
  version(2)
  t.match(await blog(), refusedFor('shared', 'blog'))
  t.match(await upAsCi(), refusedFor('shared'))
  t.match(await run('stack allow blog --volume shared'), { said: /service shop_db already uses volume shared/ })
  t.match([await blog(), await upAsCi()], [OK, OK])
  for (const stack of ['shop', 'blog']) t.throws(() => restore('shared', stack), { code: 'FORBIDDEN' })
})

t.test('a permission is refused for a wrong name, and while a manager would forget it', async (t) => {
  const { run } = await moved(t, 'media')
  t.match(await run('stack allow shop --volume /srv'), { exitCode: 1, said: /must be the name of a volume/ })
  t.match(await run('stack allow shop --volume meida'), { exitCode: 0, said: /knows no volume meida yet/ })
  const old = await moved(t, 'media', LEVELS.volumeExceptions - 1)
  t.match(await old.run('stack allow shop --port 80 --volume media'), { exitCode: 1, said: /needs feature level/ })
  t.same(old.store.list('stack'), [])
})

for (const of of ['', 'blog'])
  t.test(`an admin's read-only mount gives no volume of ${of || 'nobody'} away`, async (t) => {
    const { compose, addVolume, up, upAsCi, run, ownerOf, restore } = await moved(t, 'other')
    await addVolume('payroll', 'n1', of)
    const version = (V: number, mode: string): void =>
      compose({
        services: { db: quick({ environment: { V }, volumes: [`in:/in:${mode}`] }) },
        volumes: { in: { name: 'payroll' } },
      })
    version(1, 'ro')
    t.match([await up(), await ownerOf('payroll')], [OK, /^$/])
    t.throws(() => restore('payroll'), { code: 'FORBIDDEN' })
    version(2, 'ro')
    t.match(await upAsCi(), of === '' ? OK : refusedFor('payroll'), 'the mount may stay, as far as it always could')
    version(2, 'rw')
    t.match(await upAsCi(), refusedFor('payroll'))
    await run('stack allow shop --volume payroll')
    t.match([await upAsCi(), await ownerOf('payroll')], [OK, /^$/], 'nor does it once a deployer may write')
    await run('stack disallow shop --volume payroll')
    await run('service rm shop_db')
    t.match(await upAsCi(), refusedFor('payroll'))
  })

t.test('the temporary service of compose run gives no volume', async (t) => {
  const { version, run, upAsCi, ownerOf } = await moved(t, 'shop_data')
  const stack = 'com.docker.stack.namespace=shop'
  const shape = `--replicas 0 --endpoint-mode dnsrr -l io.swarmctl.image-volumes=drop -l ${stack}`
  const mount = `--mount source=shop_data,target=/data,volume-label=${stack}`
  t.match(await run(`service create -d --no-resolve-image --name shop_db-run-abcde ${shape} ${mount} ok`), OK)
  version(1)
  t.match([await ownerOf('shop_data'), await upAsCi()], [/^$/, refusedFor('shop_data')])
})

t.test('a volume gets no owner while another stack has a claim', async (t) => {
  const { version, up, run, ownerOf } = await moved(t, 'media')
  version(1, { external: true })
  await up('-p blog')
  version(1)
  t.match([await up(), await ownerOf('media')], [OK, /^$/])
  await run('stack rm blog')
  t.equal(await ownerOf('media'), '')
})

t.test('an admin sees the owner, and takes the volume back once no service of his gives it', async (t) => {
  const { version, up, upAsCi, run, ownerOf, restore, store } = await moved(t, 'pgdata')
  const takeBack = () => run('stack disallow shop --volume pgdata')
  version(1)
  await up()
  t.match(await takeBack(), { exitCode: 1, said: /while service shop_db mounts it.* as an external one/ })
  t.match(await run('stack disallow blog --volume pgdata'), { exitCode: 1, said: /has no exception/ })
  t.equal(await ownerOf('pgdata'), 'shop')
  version(1, { external: true })
  await up()
  t.match([await takeBack(), await ownerOf('pgdata')], [OK, /^$/])
  t.same(store.list('stack'), [])
  t.throws(() => restore('pgdata'), { code: 'FORBIDDEN' })
  await run('--as ci service rollback -q shop_db')
  await run('--as ci stack rollback -q shop')
  version(2)
  t.match([await upAsCi(), await ownerOf('pgdata')], [refusedFor('pgdata'), /^$/], 'no rollback gives it again')
})

t.test('taking a volume back says if its name still lets the stack mount it', async (t) => {
  const { compose, addVolume, up, run } = await moved(t, 'other')
  await addVolume('shop_data', 'n1', '')
  compose({ services: { db: quick({ volumes: ['data:/data'] }) }, volumes: { data: {} } })
  await up()
  await run('service rm shop_db')
  t.match(await run('stack disallow shop --volume shop_data'), { exitCode: 0, said: /may still mount shop_data/ })
})

t.test("an admin's template for volumes without labels does not lock the service", async (t) => {
  const { compose, addVolume, up, upAsCi, restore } = await moved(t, 'other')
  await addVolume('data-1', 'n1', '')
  const service = (V: number): object => quick({ environment: { V }, volumes: ['data:/data'] })
  const volumes = { data: { name: 'data-{{.Task.Slot}}' } }
  compose({ services: { db: service(1) }, volumes })
  t.match(await up(), OK)
  compose({ services: { db: service(2) }, volumes })
  t.match([await upAsCi(), restore('data-1')], [OK, 'shop'])
  compose({ services: { db: service(2), second: service(2) }, volumes })
  t.match(await upAsCi(), { exitCode: 1, said: /rule name/ })
})
