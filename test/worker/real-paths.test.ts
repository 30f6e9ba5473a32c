// A node refuses a folder from Compose that symbolic links now lead elsewhere.

import { mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { lastLink } from '../../src/lib/files/resolved.ts'
import { silentLog } from '../../src/lib/log.ts'
import { DockerExecutor } from '../../src/worker/docker/docker-executor.ts'
import { requireRealPaths } from '../../src/worker/docker/require-real-paths.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

t.test('only the recorded link counts, and on another node also one above the project', async (t) => {
  const at = (path: string): string => join(realpathSync(t.testdirName), path)
  t.testdir({ disk: { shop: { data: {} } }, other: {} })
  symlinkSync(at('disk'), at('srv'))
  symlinkSync(at('other'), at('disk/shop/link'))
  symlinkSync(at('missing'), at('disk/shop/dangling'))
  mkdirSync(at('plain'))
  t.same(await Promise.all(['srv/shop/data', 'srv/shop/dangling/x', 'plain'].map(at).map(lastLink)), [
    at('srv'),
    at('srv/shop/dangling'),
    undefined,
  ])
  const check = (name: string, realPath: string, root?: string): Promise<void> =>
    requireRealPaths([{ path: at(name), realPath: at(realPath), ...(root && { root: at(root) }) }])
  await t.resolves(check('srv/shop/data', 'disk/shop/data'))
  await t.resolves(check('srv/shop/deleted', 'disk/shop/deleted'))
  await t.resolves(check('plain', 'other'), 'a folder has replaced the link')
  await t.rejects(check('srv/shop/data', 'srv/shop/data'), { code: 'TASK_FAILED' })
  await t.resolves(check('srv/shop/data', 'srv/shop/data', 'srv/shop'))
  for (const name of ['srv/shop/link', 'srv/shop/dangling'])
    await t.rejects(check(name, name, 'srv/shop'), { code: 'TASK_FAILED', message: '--use-volume' })
})

t.test('the check holds for a container that an earlier swarmd has created', async (t) => {
  const directory = realpathSync(t.testdir({ other: {}, data: t.fixture('symlink', 'other') }))
  const [path, engine] = [join(directory, 'data'), join(directory, 'engine.sock')]
  const executor = new DockerExecutor({
    nodeId: 'n',
    engine,
    execRoot: directory,
    clock: new VirtualClock(),
    log: silentLog,
  })
  executor.taskCopies.refresh = async () => {}
  const container = { taskId: 'task', containerId: '10' } as ObservedContainer
  for (const kind of ['start', 'restart'] as const)
    await t.rejects(executor[kind](container, undefined, [{ path, realPath: path }]), /now leads to/)
})
