// Each flag of `compose run` does what it says, or is refused before any change.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { LOCAL, shop } from './run-shop.ts'

const APP = `services: {db: {${LOCAL}}, app: {${LOCAL}, depends_on: [db], environment: {OWN: own}}}`

t.test("-e NAME reads .env, and leaves the service's own value if nobody has one", async (t) => {
  const { run, served } = await shop(t, APP)
  writeFileSync(join(served.folder, '.env'), 'TOKEN=abc\nHOME=/from-file\nOTHER=x')
  const { container } = await run('-e', 'TOKEN', '-e', 'OWN', '-e', 'HOME', '-e', 'FORM={{.Name}}', 'app')
  t.strictSame(container?.Env, ['OWN=own', 'TOKEN=abc', `HOME=${served.folder}`, 'FORM={{"{{"}}.Name}}'])
})

t.test('-e wins over --env-from-file, and an earlier file over a later one', async (t) => {
  const { run, served } = await shop(t, APP)
  const [first, second] = [join(served.folder, 'first.env'), join(served.folder, 'second.env')]
  writeFileSync(first, 'A=file\nB="first $A"\nOWN=file')
  writeFileSync(second, "B=second\nC='$B'")
  const { container } = await run('--env-from-file', first, '--env-from-file', second, '-e', 'A=flag', 'app')
  t.strictSame(container?.Env, ['OWN=file', 'A=flag', 'B=first flag', 'C=$B'])
})

t.test('--volumes is --volume', async (t) => {
  const { run } = await shop(t, APP)
  const { container } = await run('-v', 'one:/a', '--volumes', 'two:/b', 'app')
  t.has(container?.Mounts, [{ Source: 'one' }, { Source: 'two' }])
})

t.test('the flags choose the input and the terminal', async (t) => {
  const { runWith } = await shop(t, APP)
  const streams = async (...flags: readonly string[]): Promise<readonly boolean[]> => {
    const { container } = await runWith({}, [...flags, 'app'])
    return [container?.OpenStdin === true, container?.TTY === true]
  }
  t.strictSame(await streams(), [true, false])
  t.strictSame(await streams('-i', '--no-TTY', '--rm'), [true, false])
  t.strictSame(await streams('--interactive=false'), [false, false])
  t.strictSame(await streams('--interactive=false', '-t'), [false, true])
})

t.test('a refusal comes before the dependencies start', async (t) => {
  const { compose, store, served } = await shop(t, APP)
  const refusals: readonly (readonly [readonly string[], string])[] = [
    [['-it'], 'the input device is not a TTY'],
    [['-t', '-T'], "can't be used together"],
    [['--rm=false'], '--rm=false does not work'],
    [['--labels', 'a=b'], '--labels does not work'],
    [['--env-from-file', join(served.folder, 'absent.env')], 'absent.env'],
  ]
  for (const [flags, stderr] of refusals) t.match(await compose('run', ...flags, 'app'), { exitCode: 1, stderr })
  t.strictSame(store.list('service'), [])
})

t.test('-q prints no progress on a terminal', async (t) => {
  const progress = async (...flags: readonly string[]): Promise<string> => {
    const { runWith } = await shop(t, APP)
    return (await runWith({ isTTY: true }, [...flags, 'app'])).stderr
  }
  t.match(await progress(), /shop_db/)
  t.notMatch(await progress('-q'), /shop_db/)
})

t.test('only --remove-orphans removes a service that the file has lost', async (t) => {
  const { run, compose, store, file, served } = await shop(t, `services: {app: {${LOCAL}}, old: {${LOCAL}}}`)
  await compose('up', '-d')
  writeFileSync(file, `services: {app: {${LOCAL}}}`)
  writeFileSync(join(served.folder, '.env'), 'COMPOSE_REMOVE_ORPHANS=1')
  await run('app')
  t.match(await run('--remove-orphans', 'ap'), { exitCode: 1, stderr: 'no such service' })
  t.ok(store.byName('service', 'shop_old'))
  t.ok((await run('--remove-orphans', 'app')).job)
  t.notOk(store.byName('service', 'shop_old'))
})

t.test('a missing env file stops only the run of its own service, and starts no dependency', async (t) => {
  const { run, store, served } = await shop(
    t,
    `services: {db: {${LOCAL}}, app: {${LOCAL}}, mail: {${LOCAL}, depends_on: [db], env_file: mail/.env}}`,
  )
  t.ok((await run('app')).job)
  t.match(await run('mail'), { exitCode: 1, stderr: 'mail/.env' })
  t.strictSame(store.list('service'), [])
  mkdirSync(join(served.folder, 'mail'))
  writeFileSync(join(served.folder, 'mail/.env'), 'A=1')
  t.strictSame((await run('mail')).container?.Env, ['A=1'])
})
