import t from 'tap'
import { productNode } from '../../lab/product-node.ts'
import { run } from '../../lab/run.ts'

const module = new URL('../../src/daemon/tune-v8.js', import.meta.url)
// The tag is a hash of V8's version and flags.
const PROGRAM = `
  import { cachedDataVersionTag } from 'node:v8'
  import { tuneV8ForManager } from '${module.href}'
  const before = cachedDataVersionTag()
  tuneV8ForManager()
  console.log(JSON.stringify({ isChanged: cachedDataVersionTag() !== before, version: process.versions.node }))
`

t.test('the flags are set only on Node.js 24, and V8 knows each', async (t) => {
  for (const node of new Set([process.execPath, productNode])) {
    const { stdout, stderr } = await run([node, '--input-type=module', '--eval', PROGRAM])
    const { isChanged, version } = JSON.parse(stdout) as { isChanged: boolean; version: string }
    t.equal(isChanged, version.startsWith('24.'), version)
    t.equal(stderr, '')
  }
})

// Two empty arrays make a heap of 460 MiB that is quickly collected.
const GROWING = `
  import { setImmediate } from 'node:timers/promises'
  import { cachedDataVersionTag } from 'node:v8'
  import { tuneV8ForManager } from '${module.href}'
  const collected = async () => {
    gc()
    for (let turn = 0; turn < 3; turn++) await setImmediate()
    return cachedDataVersionTag()
  }
  tuneV8ForManager()
  const small = await collected()
  globalThis.kept = [1, 2].map(() => new Array(30_000_000))
  const large = await collected()
  globalThis.kept = undefined
  console.log(JSON.stringify({ follows: large !== small, returns: (await collected()) === small, version: process.versions.node }))
`

t.test('the growth of the heap follows its size', async (t) => {
  const { stdout } = await run([productNode, '--expose-gc', '--input-type=module', '--eval', GROWING])
  const { follows, returns, version } = JSON.parse(stdout) as { follows: boolean; returns: boolean; version: string }
  t.same({ follows, returns }, { follows: version.startsWith('24.'), returns: true })
})

const WITH_BUFFERS = `
  import { tuneV8ForManager } from '${module.href}'
  globalThis.kept = [1, 2].map(() => new Array(30_000_000))
  if (process.argv[1] === 'tuned') tuneV8ForManager()
  gc()
  globalThis.buffers = Array.from({ length: 100 }, () => new ArrayBuffer(1 << 20))
`

t.test('new buffers alone start no collection of a large heap', async (t) => {
  const collects = async (how: string): Promise<boolean> => {
    const flags = ['--expose-gc', '--trace-incremental-marking', '--input-type=module']
    const { stdout } = await run([productNode, ...flags, '--eval', WITH_BUFFERS, how])
    return stdout.includes('external memory pressure')
  }
  const { stdout: version } = await run([productNode, '--version'])
  t.same([await collects('plain'), await collects('tuned')], [true, !version.startsWith('v24.')])
})
