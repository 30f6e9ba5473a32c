// The log stream of a container with a terminal, split into messages, and the output of `--details`.

import t from 'tap'
import { encodeFrame, FrameReader, lineStyler, STREAM } from '../../src/api/logs/log-frames.ts'
import { DETAILS_FRAME } from '../../src/api/messages/dispatcher.ts'
import { ttyMessages } from '../../src/worker/docker/container-logs.ts'

const timestamp = (number: number) => `2026-12-18T23:56:10.14362642${number}Z `

async function messagesOf(stream: string, chunkBytes: number): Promise<readonly string[]> {
  const bytes = Buffer.from(stream)
  async function* body() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const found: string[] = []
  for await (const message of ttyMessages(body())) found.push(Buffer.from(message).toString())
  return found
}

t.test('the output of a terminal is split into messages, wherever the engine’s chunks begin and end', async (t) => {
  const long = 'x'.repeat(16_384)
  const messages = [
    `${timestamp(1)}first\r\n`,
    `${timestamp(2)}a\rb\u001b[0m äöü\r\n`,
    `${timestamp(3)}\n`,
    `${timestamp(4)}${long}`, // the engine splits a longer line and repeats its time
    `${timestamp(4)}${long}`,
    `${timestamp(4)}rest 2026-12-18T23:56:10Z of it\r\n`,
    `${timestamp(5)}half a line`,
  ]
  for (const chunkBytes of [1, 7, 31, 4_096, 1_000_000])
    t.same(await messagesOf(messages.join(''), chunkBytes), messages, `${chunkBytes} bytes at once`)
  t.same(await messagesOf('no time\nat all\n', 3), ['no time\n', 'at all\n'])
})

t.test('details are those of the log driver and the task, sorted; the task’s take precedence', (t) => {
  const details = { 'com.docker.swarm.task.id': 't1', 'com.docker.swarm.node.id': 'n1' }
  const style = (line: string, hasDetails: boolean, timestamps = false) =>
    lineStyler({ timestamps, details })(Buffer.from(line), hasDetails).toString()
  const own = 'com.docker.swarm.node.id=n1,com.docker.swarm.task.id=t1'
  t.equal(
    style(`${timestamp(1)}ZONE=a%2Cb+c,com.docker.swarm.task.id=forged,app=x a line\n`, true),
    `ZONE=a%2Cb+c,app=x,${own} a line\n`,
  )
  t.equal(style(`${timestamp(1)} a line\n`, true, true), `${timestamp(1)}${own} a line\n`, 'the driver keeps none')
  t.equal(style(`${timestamp(1)}a=b line\n`, false), `${own} a=b line\n`, 'of a worker that does not send them')
  t.end()
})

t.test('a stream with details begins with a frame that announces them', (t) => {
  const frames = new FrameReader().push(Buffer.concat([DETAILS_FRAME, encodeFrame(STREAM.stdout, Buffer.from('x'))]))
  t.same(
    frames?.map(({ stream }) => stream),
    [STREAM.details, STREAM.stdout],
  )
  t.end()
})
