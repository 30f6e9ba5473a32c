// When a follower may tell a node that it was removed.

import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { AbsentNodes } from '../../src/manager/ca/authorize.ts'

t.test('a node counts as removed only after a read that began after its call', async (t) => {
  const reads: { resolve: (index: number) => void; reject: (error: Error) => void }[] = []
  const absent = new AbsentNodes(() => new Promise((resolve, reject) => reads.push({ resolve, reject })))
  t.same([absent.isConfirmed('a'), absent.isConfirmed('a'), reads.length], [false, false, 1])
  reads[0]!.reject(new Error('no leader'))
  await turn()
  t.equal(absent.isConfirmed('a'), false, 'a failed read proves nothing')
  reads[1]!.resolve(7)
  await turn()
  t.equal(absent.isConfirmed('a'), true)
  t.equal(absent.isConfirmed('b'), false, 'another node may have joined after that read')
})
