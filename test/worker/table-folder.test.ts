// When the files of a proxy's table come and go.

import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, watch } from 'node:fs'
import t from 'tap'
import { TaskFiles } from '../../src/worker/docker/task-files.ts'
import { TableFolder } from '../../src/worker/proxy/table-folder.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const empty = (...paths: readonly string[]): ReadonlyMap<string, string> => new Map(paths.map((path) => [path, '']))
const lingerMs = (path: string): number => (path.startsWith('links/') ? 60_000 : 0)

t.test('only linked entries outlast their route, and no key outlasts its task', async (t) => {
  const clock = new VirtualClock()
  const files = new TaskFiles(t.testdir())
  const table = files.pathOf('task', 'table')
  const listed = (folder: string): readonly string[] => readdirSync(`${table}/${folder}`)
  mkdirSync(table, { recursive: true })
  await new TableFolder(table, clock, lingerMs).write(empty('certificates/a', 'links/2/id/+x/+y', 'hosts/http/a/+old'))

  const restarted = new TableFolder(table, clock, lingerMs)
  await restarted.write(empty('hosts/http/a/+new'))
  t.same(['certificates', 'links/2', 'hosts/http/a'].map(listed), [[], ['id'], ['+new']])
  await clock.advance(60_000)
  await restarted.write(empty())
  t.same(['links/2', 'hosts/http'].map(listed), [[], []])

  await files.remove('task')
  await t.rejects(restarted.write(empty('certificates/b')), { code: 'ENOENT' })
  t.notOk(existsSync(files.pathOf('task', '')))
})

t.test("a file is created within the table, where it gets the table's SELinux label", async (t) => {
  const files = new TaskFiles(t.testdir())
  const table = files.pathOf('task', 'table')
  mkdirSync(table, { recursive: true })
  const watcher = watch(table)
  t.teardown(() => watcher.close())
  const first = once(watcher, 'change')
  await new TableFolder(table, new VirtualClock()).write(empty('file'))
  t.not((await first)[1], 'file', 'it is there before it has its name')
  t.same(readdirSync(table), ['file'])
})
