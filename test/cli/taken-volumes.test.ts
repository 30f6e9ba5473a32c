// Which volumes a deployer may mount after an admin has moved a project in, and what `stack allow --volume` adds.

import t, { type Test } from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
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
    const spec = { Name, Labels: { 'com.docker.compose.project': of } }
    const object = newVolume(`${Name}-${nodeId}`, { spec, nodeId, storage: 'plain', presence: 'present' })
    return project.served.cluster.write([{ kind: 'create', object }])
  }
  await addVolume(name)
  const version = (V: number, data: object = {}, mount = 'data:/data'): void =>
    project.compose({
      services: { db: quick({ environment: { V }, volumes: [mount] }) },
      volumes: { data: { name, ...data } },
    })
  return { ...project, addVolume, version }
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
  const { version, up, upAsCi, run } = await moved(t, 'shared')
  await run('user create editor --role deployer --stack blog')
  const blog = () => run('--as editor up -q --resolve-image never -f FILE -p blog')
  version(1)
  await up()
  t.match(await up('-p blog'), OK)
  version(2)
  t.match(await blog(), refusedFor('shared', 'blog'))
  t.match(await upAsCi(), refusedFor('shared'))
  t.match(await run('stack allow blog --volume shared'), { said: /service shop_db already uses volume shared/ })
  t.match([await blog(), await upAsCi()], [OK, OK])
})

t.test('a permission is refused for a wrong name, and while a manager would forget it', async (t) => {
  const { run } = await moved(t, 'media')
  t.match(await run('stack allow shop --volume /srv'), { exitCode: 1, said: /must be the name of a volume/ })
  t.match(await run('stack allow shop --volume meida'), { exitCode: 0, said: /knows no volume meida yet/ })
  const old = await moved(t, 'media', LEVELS.volumeExceptions - 1)
  t.match(await old.run('stack allow shop --port 80 --volume media'), { exitCode: 1, said: /needs feature level/ })
  t.same(old.store.list('stack'), [])
})
