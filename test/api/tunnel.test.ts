// Both ends of a tunnel, connected frame by frame.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import t from 'tap'
import type { StreamFrame } from '../../src/api/messages/dispatcher.ts'
import { decodeFrame, encodeFrame } from '../../src/api/messages/stream-frame.ts'
import { TUNNEL_CREDIT_BYTES, Tunnel } from '../../src/api/messages/tunnel.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { CodedError } from '../../src/lib/errors.ts'

/** Two tunnels; frames arrive a moment after they were sent. */
function joined() {
  let isClosed = false
  const sent = { one: 0, two: 0 }
  const ends: { one?: Tunnel; two?: Tunnel } = {}
  const connection = (from: 'one' | 'two', to: 'one' | 'two') => ({
    send: (frame: StreamFrame) => {
      if (isClosed) throw new CodedError('CONNECTION_CLOSED', 'closed')
      if (frame.kind === 'data') sent[from] += frame.data.byteLength
      setImmediate(() => ends[to]?.receive(frame))
    },
    close: () => {
      setImmediate(() => {
        isClosed = true
        ends[to]?.lost()
      })
    },
  })
  const one = new Tunnel(connection('one', 'two'))
  ends.one = one
  const two = new Tunnel(connection('two', 'one'))
  ends.two = two
  return { one, two, sent }
}

async function read(stream: Duplex): Promise<Buffer> {
  const chunks: Buffer[] = []
  stream.on('data', (chunk: Buffer) => chunks.push(chunk))
  await once(stream, 'end')
  return Buffer.concat(chunks)
}

t.test('data goes in both directions at once, and each direction can end alone', async (t) => {
  const { one, two } = joined()
  const [there, back] = [randomBytes(5_000_000), randomBytes(3_000_001)]
  const closed = Promise.all([once(one, 'close'), once(two, 'close')])
  one.end(there)
  const received = await read(two)
  t.ok(received.equals(there))
  two.end(back)
  t.ok((await read(one)).equals(back), 'the other half was still open')
  await closed
})

t.test('a slow reader stops the writer', async (t) => {
  const { one, two, sent } = joined()
  one.end(randomBytes(4 * TUNNEL_CREDIT_BYTES))
  for (let round = 0; round < 50; round++) await new Promise((resolve) => setImmediate(resolve))
  t.ok(sent.one >= TUNNEL_CREDIT_BYTES && sent.one < 2 * TUNNEL_CREDIT_BYTES, `${sent.one} bytes were sent`)
  t.equal((await read(two)).length, 4 * TUNNEL_CREDIT_BYTES)
})

t.test('a slow reader gets the rest after the other side has finished and closed', async (t) => {
  const { one, two } = joined()
  const data = randomBytes(TUNNEL_CREDIT_BYTES / 2)
  two.end()
  one.resume().end(data)
  await t.rejects(two.nextNote(), { code: 'STREAM_LOST' })
  t.ok(two.isLost)
  t.ok(Buffer.concat(await two.toArray()).equals(data))
})

t.test('the end of one side reaches the other', async (t) => {
  const lost = joined()
  const reading = read(lost.two)
  lost.one.write('some')
  await new Promise((resolve) => setImmediate(resolve))
  lost.one.destroy()
  await t.rejects(reading, { code: 'STREAM_LOST' })
  const failed = joined()
  const refused = read(failed.two)
  failed.two.receive({ kind: 'error', code: 'STREAMS_EXHAUSTED', message: 'this node already serves 128 streams' })
  await t.rejects(refused, { code: 'STREAMS_EXHAUSTED' })
})

t.test('data frames are what older versions write and read with the general codec', async (t) => {
  for (const length of [0, 1, 255, 256, 65_535, 65_536]) {
    const frame = { kind: 'data', data: Buffer.alloc(length, 7) } as const
    const [, read] = decode(encodeFrame(frame)) as [number, typeof frame]
    const passedOn = decodeFrame(encodeFrame(decodeFrame(encodeFrame(frame))))
    for (const found of [read, passedOn, decodeFrame(encode([1, frame]))]) {
      t.ok(found.kind === 'data' && frame.data.equals(found.data), `${length} bytes`)
    }
  }
  t.throws(() => decodeFrame(encodeFrame({ kind: 'data', data: Buffer.alloc(9) }).subarray(0, -1)), {
    code: 'MALFORMED',
  })
})
