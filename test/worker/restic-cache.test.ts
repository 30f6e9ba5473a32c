// Commands that run at the same time do not take restic's cache from each other.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { SystemRandom } from '../../src/lib/random.ts'
import { ResticCache } from '../../src/worker/backups/restic-cache.ts'

t.test(
  'a failure deletes the shared cache only after its last user, and later commands avoid it meanwhile',
  async (t) => {
    const directory = join(t.testdir(), 'cache')
    const index = join(directory, 'index')
    mkdirSync(directory)
    writeFileSync(index, '')
    const cache = new ResticCache(async () => directory, new SystemRandom())
    const always = (): boolean => true
    await t.rejects(cache.empty(() => Promise.reject(new Error('a restore fails'))))
    await cache.shared(async () => {
      await t.rejects(cache.shared(() => Promise.reject(new Error('a listing fails')), always))
      t.ok(existsSync(index), 'the backup keeps its files')
      const other = await cache.shared(async (given) => given, always)
      t.same([other === directory, existsSync(other)], [false, false])
    }, always)
    t.notOk(existsSync(index))
    t.equal(await cache.shared(async (given) => given, always), directory)
  },
)
