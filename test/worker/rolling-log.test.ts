// The reader of a log that Caddy rolls.

import { appendFileSync, renameSync, rmSync, symlinkSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { RollingLog } from '../../src/worker/proxy/rolling-log.ts'

function start(t: Test) {
  const folder = t.testdir({ other: 'secret\n' })
  const log = new RollingLog(folder, new SystemClock())
  t.teardown(() => log.close())
  const path = (name: string): string => join(folder, name)
  return {
    log,
    path,
    write: (text: string) => appendFileSync(path('access.log'), text),
    roll: (number: number) => renameSync(path('access.log'), path(`access-${number}.log`)),
    read: async (onLines: () => void = () => {}): Promise<string> => {
      const all: string[] = []
      for await (const lines of log.read(new AbortController().signal)) {
        all.push(...lines)
        onLines()
      }
      return all.join()
    },
  }
}

t.test('each whole line comes once, in order, across files that roll', async (t) => {
  const { write, roll, read } = start(t)
  t.equal(await read(), '')
  write('a\nb')
  t.equal(await read(), 'a')
  write('ü\nc\n')
  roll(1)
  write('d\n')
  roll(2)
  write('e\n')
  let rolls = 3
  const busy = (): void => {
    roll(rolls)
    write(`${rolls++}\n`)
  }
  t.equal(await read(busy), 'bü,c,d,e', 'a read ends although the log grows')
  t.equal(await read(), '3,4,5')
})

t.test('a reader that is too slow goes on with the oldest file', async (t) => {
  const { write, roll, read, path } = start(t)
  write('a\n')
  await read()
  for (const number of [1, 2, 3]) {
    write(`${number}\n`)
    roll(number)
  }
  for (const number of [1, 2]) rmSync(path(`access-${number}.log`))
  t.equal(await read(), '1,3')
})

t.test('old files and links are not read', async (t) => {
  const { log, write, roll, read, path } = start(t)
  write('old\n')
  roll(1)
  utimesSync(path('access-1.log'), 100, 100)
  symlinkSync(path('other'), path('access-2.log'))
  write('new\n')
  await log.skipUntil(200_000)
  t.equal(await read(), 'new')
})
