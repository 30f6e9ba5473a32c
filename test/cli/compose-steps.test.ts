// What `swarmctl compose` does with a step for which a database stops.

import t, { type Test } from 'tap'
import { ask } from '../support/api-client.ts'
import { variants } from '../support/soak.ts'
import { stepProject, withServerStep } from './step-project.ts'

const UP = ['up', '-d', '--pull', 'never']
const GAP = ['db is stopped', 'init starts', 'init ends', 'db starts']
const CUT = ['db is stopped', 'init starts', 'init is stopped']

/** A release has stopped `db`, and `init` has 20 s of work left. */
async function inGap(test: Test, image = 'ok:exit-20000') {
  const project = await stepProject(test, withServerStep('ok:exit-500'))
  project.write(withServerStep(image))
  await project.up('-d')
  await project.served.cluster.until(() => project.running().includes('init'), 'the start of the step')
  return project
}

for (const words of variants([
  [...UP, 'init'],
  [...UP, '--force-recreate'],
  [...UP, '--force-recreate', 'init'],
  ['restart'],
  ['restart', 'init'],
])) {
  t.test(`${words.join(' ')} stops the database for the step, says so, and ends when it is back`, async (t) => {
    const { compose, story, running } = await stepProject(t, withServerStep('ok:exit-9000'))
    t.match(await compose(...words), { exitCode: 0, stderr: 'shop_init: shop_db stops while the step runs' })
    t.same([story(), running()], [GAP, ['db']])
  })
}

t.test('a step that fails when it runs again fails the command, which waits for the database', async (t) => {
  const { compose, running } = await inGap(t, 'ok:crash-9000')
  await compose('stop')
  await compose('start')
  t.match(await compose('restart', 'init'), { exitCode: 1, stderr: 'shop_init' })
  t.same(running(), ['db'])
})

for (const names of variants([[], ['db'], ['init']])) {
  t.test(`stop ${names.join()} lets the step end, and start does not repeat it`, async (t) => {
    const { compose, story, running } = await inGap(t)
    t.match(await compose('stop', '-t', '1', ...names), { exitCode: 0, stderr: /Waiting for the step shop_init/ })
    t.same(story().slice(0, 3), GAP.slice(0, 3))
    t.match(await compose('start'), { exitCode: 0 })
    t.same([story(), running()], [GAP, ['db']])
  })
}

t.test('after kill, no command starts the database on the half-done step, and the named one goes on', async (t) => {
  const { compose, served, story, running } = await inGap(t)
  t.match(await compose('kill'), { exitCode: 0 })
  for (const words of [['start', 'db'], ['restart', 'db'], ['start']])
    t.match(await compose(...words), { exitCode: 1, stderr: 'the step shop_init was killed' }, words.join(' '))
  await served.pass(30_000)
  t.same(story(), CUT)
  const [, way = ''] = /run: swarmctl compose .*?(up .*)\n$/.exec((await compose('start')).stderr) ?? []
  t.match(await compose(...way.split(' ')), { exitCode: 0 })
  t.same([story(), running()], [[...CUT, ...GAP.slice(1)], ['db']])
})

for (const commands of variants([
  [['restart']],
  [['start', 'init'], ['start']],
  [[...UP, 'db']],
  [[...UP, 'init'], ['start']],
])) {
  t.test(`after kill, ${commands.map((words) => words.join(' ')).join(' and ')} runs the step first`, async (t) => {
    const { compose, story, running } = await inGap(t)
    await compose('kill')
    for (const words of commands) t.match(await compose(...words), { exitCode: 0 })
    t.same([story(), running()], [[...CUT, ...GAP.slice(1)], ['db']])
  })
}

t.test('the database waits for a step that start has run again, also without a history of tasks', async (t) => {
  const { compose, served, story } = await inGap(t)
  await served.cluster.keepHistory(0)
  await compose('kill')
  // Only the managers keep the order here, as after Ctrl-C.
  for (const name of ['init', 'db']) await ask(served.socket, 'POST', `/swarmd/services/shop_${name}/start`)
  await served.pass(60_000)
  t.same([story(), served.cluster.store.list('task').length], [[...CUT, ...GAP.slice(1)], 2])
})

t.test('if only the step was killed, the database returns, and stops again when start runs the step', async (t) => {
  const { compose, served, story, running } = await inGap(t)
  await compose('kill', 'init')
  await served.pass(10_000)
  t.match(await compose('start'), { exitCode: 0, stderr: 'shop_db stops while the step runs' })
  t.same([story(), running()], [[...CUT, 'db starts', ...GAP], ['db']])
})

t.test('a stopped database waits for a step that stop has cut short, whatever an older version has done', async (t) => {
  const { compose, write, up, served, story, running } = await stepProject(t, withServerStep('ok:exit-500'))
  await compose('stop')
  write(withServerStep('ok:exit-20000'))
  await up('-d')
  await served.cluster.until(() => running().includes('init'), 'the start of the step')
  await compose('stop')
  t.match(await compose('start'), { exitCode: 0 })
  t.same(story(), [...CUT, ...GAP.slice(1)])
})
