// A follower loses the lines that the engine repeats, and no others. soak/kept-logs shows the repeats of a real engine.

import { Readable } from 'node:stream'
import t from 'tap'
import { encodeFrame, framesOf } from '../../src/api/logs/log-frames.ts'
import { withoutRepeats } from '../../src/worker/docker/container-logs.ts'

/** A word is a line: its second, and a letter. A capital goes to stderr. */
async function followed(words: string): Promise<string> {
  const lineOf = (word: string) => Buffer.from(`2026-01-02T03:04:0${word[0]}.000000006Z ${word}`)
  const bytes = Buffer.concat(words.split(' ').map((word) => encodeFrame(/[A-Z]/.test(word) ? 2 : 1, lineOf(word))))
  const got: string[] = []
  for await (const frames of framesOf(withoutRepeats(Readable.from([bytes.subarray(0, 50), bytes.subarray(50)]))))
    got.push(...frames.map(({ payload }) => payload.toString().slice(-2)))
  return got.join(' ')
}

for (const [fact, sent, got = sent] of [
  ['a repeat is dropped', '1a 2b 3c 2b 3c 4d', '1a 2b 3c 4d'],
  ['so is one that begins again', '1a 2b 3c 4d 2b 3c 2b 3c 4d 5e', '1a 2b 3c 4d 5e'],
  ['so is one of both streams', '1a 2B 3c 1a 2B 3c 4D', '1a 2B 3c 4D'],
  ['equal lines after a repeat stay', '1a 2b 2b 1a 2b 2b 2b 2c', '1a 2b 2b 2b 2c'],
  ['lines that share a timestamp stay', '1a 1a 1b 1a 1a'],
  ['equal parts of a long line stay around a newer line of the other stream', '1a 2B 1a 1a'],
  ['lines after a clock was set back stay', '5a 6a 2a 3a 5b 6b'],
  ['a repeat across a clock that was set back is dropped', '5a 6b 2c 3d 2c 3d 4e', '5a 6b 2c 3d 4e'],
] as const) {
  t.equal(await followed(sent), got, fact)
}
