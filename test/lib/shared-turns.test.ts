// Which calls share a turn of a mutex, and which of them fail.

import t from 'tap'
import { Mutex } from '../../src/lib/async/mutex.ts'
import { SharedTurns } from '../../src/lib/async/shared-turns.ts'

function turnsOn(mutex: Mutex, done: string[], during: () => void = () => {}): SharedTurns<string> {
  return new SharedTurns(mutex, async (items) => {
    done.push(items.join('+'))
    during()
    if (items.includes('bad')) throw new Error('refused')
  })
}

t.test('calls that wait next to each other share a turn, and none overtakes other work', async (t) => {
  const [mutex, done] = [new Mutex(), [] as string[]]
  const turns = turnsOn(mutex, done)
  const other = (): Promise<number> => mutex.run(async () => done.push('other'))
  await Promise.all([other(), turns.run('a'), turns.run('b'), other(), turns.run('c'), turns.run('d')])
  t.same(done, ['other', 'a+b', 'other', 'c+d'])
})

t.test('a call does not join a turn that has begun', async (t) => {
  const done: string[] = []
  let late: Promise<void> | undefined
  const turns: SharedTurns<string> = turnsOn(new Mutex(), done, () => {
    late ??= Promise.all([turns.run('b'), turns.run('c')]).then(() => {})
  })
  await turns.run('a')
  await late
  t.same(done, ['a', 'b+c'])
})

t.test('an item that fails does not fail the others of its turn', async (t) => {
  const done: string[] = []
  const turns = turnsOn(new Mutex(), done)
  const outcomes = await Promise.allSettled(['a', 'bad', 'b'].map((item) => turns.run(item)))
  t.match(outcomes, [{ status: 'fulfilled' }, { reason: { message: 'refused' } }, { status: 'fulfilled' }])
  t.same(done, ['a+bad+b', 'a', 'bad', 'b'])
})
