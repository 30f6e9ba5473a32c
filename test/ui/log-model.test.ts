// The page's log: lines from bytes, the bounded buffer, a resumed stream, and the search.

import fc from 'fast-check'
import t from 'tap'
import { encodeFrame, lineStyler, STREAM } from '../../src/api/logs/log-frames.ts'
import { KEPT_DETAILS } from '../../src/api/logs/log-headers.ts'
import { compileGrep } from '../../src/api/logs/log-search.ts'
import { LOG_LIMITS, LogBuffer } from '../../src/ui/model/log-buffer.ts'
import { LINE_BYTES_MAX, type LogLine, LogReader } from '../../src/ui/model/log-reader.ts'
import { gapsOf, gapsOfNotice, hasClosedGap, linePieces, literalPattern } from '../../src/ui/model/log-text.ts'

fc.configureGlobal({ seed: Number(process.env.SEED ?? 1) })

const timestampOf = (second: number): string => `2030-01-01T00:00:${String(second).padStart(2, '0')}.000000000Z`
const line = (text: string, fields: Partial<LogLine> = {}): LogLine => ({
  timestamp: timestampOf(0),
  taskId: 'a',
  kind: 'stdout',
  text,
  isCut: false,
  ...fields,
})
/** as the leader sends it */
const styled = ({ timestamp, taskId, text, kept }: LogLine, ending = '\n'): Buffer =>
  lineStyler({
    timestamps: true,
    details: {
      'com.docker.swarm.node.id': 'n',
      'com.docker.swarm.task.id': taskId,
      zone: 'a b',
      ...(kept && { [KEPT_DETAILS.slot]: String(kept.slot) }),
    },
  })(Buffer.from(`${timestamp} ${text}${ending}`), false)
const framed = (one: LogLine, ending?: string): Buffer =>
  encodeFrame(one.kind === 'stderr' ? STREAM.stderr : STREAM.stdout, styled(one, ending))

function read(parts: readonly Buffer[], chunkBytes: number): readonly LogLine[] {
  const [bytes, reader, lines] = [Buffer.concat(parts), new LogReader(), [] as LogLine[]]
  for (let at = 0; at < bytes.length; at += chunkBytes) lines.push(...reader.push(bytes.subarray(at, at + chunkBytes)))
  return lines
}

t.test('chunks of any size give the same lines, with frames and from a TTY', async (t) => {
  const lines = [line('größer 🙂'), line(''), line(' com.docker.swarm.task.id=other x', { taskId: 'b' })]
  const withError = [...lines, line('failed', { kind: 'stderr' })]
  for (const size of [1, 2, 7, 8, 9, 100, 10_000]) {
    t.same(
      read(
        withError.map((one) => framed(one)),
        size,
      ),
      withError,
    )
    t.same(
      read(
        lines.map((one) => styled(one, '\r\n')),
        size,
      ),
      lines,
    )
  }
})

t.test('a long line is one cut line, also if the engine has split it', async (t) => {
  const piece = line('x'.repeat(16_384))
  const [between, after] = [line('between', { taskId: 'b' }), line('after')]
  const split = read([framed(piece, ''), framed(between), framed(piece, ''), framed(line('rest')), framed(after)], 999)
  t.same(split.slice(1), [between, after])
  const whole = read([styled(line('x'.repeat(2 ** 20))), styled(after)], 65_536)
  t.same(whole.slice(1), [after])
  for (const [first] of [split, whole])
    t.ok(first?.isCut && /^x+$/.test(first.text) && first.text.length < LINE_BYTES_MAX)
})

t.test('the manager’s report of missing logs is no line of a task', async (t) => {
  t.match(read([encodeFrame(STREAM.systemError, Buffer.from('lost\n'))], 3), [{ kind: 'notice', text: 'lost' }])
})

t.test('the buffer keeps the newest lines within both limits', async (t) => {
  for (const [count, text] of [
    [LOG_LIMITS.lines + 1, 'x'],
    [10_000, 'x'.repeat(4_000)],
  ] as const) {
    const [buffer, old, last] = [new LogBuffer(), line(text), line('last')]
    for (let added = 0; added < count; added++) buffer.add([old])
    buffer.add([last])
    t.ok(buffer.lines.length <= Math.min(LOG_LIMITS.lines, LOG_LIMITS.characters / text.length + 1))
    t.equal(buffer.dropped + buffer.lines.length, count + 1)
    t.equal(buffer.lines.at(-1), last)
  }
})

t.test('streams that break anywhere add each line once, also among equal timestamps', async (t) => {
  const written = fc.record({
    pause: fc.nat(1),
    taskId: fc.constantFrom('a', 'b'),
    kind: fc.constantFrom('stdout', 'stderr'),
  })
  const property = fc.property(
    fc.array(written, { maxLength: 50, size: 'max' }),
    fc.array(fc.nat(50)),
    (all, breaks) => {
      const log = all.map(({ taskId, kind }, index) => {
        const second = all.slice(0, index).reduce((sum, { pause }) => sum + pause, 0)
        return line(String(index), { taskId, kind, timestamp: timestampOf(second) })
      })
      const buffer = new LogBuffer()
      for (const count of [...breaks, Infinity]) {
        const sinceMs = Number(buffer.resume()) * 1000
        buffer.add(log.filter(({ timestamp }) => Date.parse(timestamp) >= sinceMs).slice(0, count))
      }
      return buffer.lines.map(({ text }) => text).join() === log.map(({ text }) => text).join()
    },
  )
  t.doesNotThrow(() => fc.assert(property))
})

t.test('lines after a clock was set back are kept', async (t) => {
  const buffer = new LogBuffer()
  buffer.add([5, 6, 7, 8, 1, 2].map((second) => line(String(second), { timestamp: timestampOf(second) })))
  t.equal(buffer.lines.map(({ text }) => text).join(), '5,6,7,8,1,2')
})

t.test('a task that has long been silent does not make a stream repeat the whole log', async (t) => {
  const buffer = new LogBuffer()
  buffer.add([line('old'), line('new', { taskId: 'b', timestamp: timestampOf(50) })])
  t.equal(Number(buffer.resume()) * 1000, Date.parse(timestampOf(40)))
})

t.test('a search means its text, on the nodes and in the marks', async (t) => {
  const search = String.raw`a.b (c|d) [e]* ^$+?{1}\ -/`
  const pattern = await compileGrep({ pattern: literalPattern(search), ignoreCase: true })
  t.ok(pattern.test(`<${search.toUpperCase()}>`))
  t.notOk(pattern.test(search.replace('.', 'x')))
  t.same(linePieces(`<${search.toUpperCase()}>`, search), ['<', search.toUpperCase(), '>'])
})

t.test('colours vanish, tabs stay, and other escape codes become text', async (t) => {
  t.same(linePieces('\x1b[31mred\x1b[0m\t\x1b[2J\u202e', ''), ['red\t\\u001b[2J\\u202e'])
})

t.test('lines of forgotten tasks have their slot, and share one tail', async (t) => {
  const kept = ['b', 'c', 'd'].map((taskId, slot) => line('old', { taskId, kept: { slot, nodeId: 'n' } }))
  const lines = [...kept, line(`${KEPT_DETAILS.slot}=7`)]
  t.strictSame(
    read(
      lines.map((one) => framed(one)),
      50,
    ),
    lines,
  )
  const buffer = new LogBuffer()
  buffer.add(lines)
  t.equal(buffer.longestTail, 3)
})

t.test('the headers tell which nodes are missing', async (t) => {
  t.strictSame(gapsOf({ headers: {} }), {})
  const headers = { 'x-swarmd-missing': encodeURIComponent('n2: a+b & 5%') }
  t.strictSame(gapsOf({ headers }), { missing: 'n2: a+b & 5%' })
})

t.test('a gap closes when one of its nodes is back, not when its reason changes or another opens', async (t) => {
  const before = { missing: 'n2: it does not answer; n3: it is down' }
  t.ok(hasClosedGap(before, { missing: 'n3: it is down' }))
  t.notOk(hasClosedGap(before, { missing: 'n2: it is down; n3: it is down; n4: it is down' }))
  const unread = (...slots: number[]) => {
    const reasons = slots.map((slot) => `task web.${slot} on node n${slot}: node n${slot} is not available`)
    return gapsOfNotice(`rpc error: code = Unknown desc = warning: for the following reasons: ${reasons.join(', ')}`)
  }
  t.ok(hasClosedGap(unread(1, 2), unread(2)))
  t.notOk(hasClosedGap(unread(1, 2), unread(2, 1)))
})
