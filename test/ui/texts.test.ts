// The page's numbers, addresses and commands.

import { execFileSync } from 'node:child_process'
import fc from 'fast-check'
import t from 'tap'
import { bytesText } from '../../src/lib/text/bytes-text.ts'
import { shellText } from '../../src/lib/text/shell-text.ts'
import { linkTo, placeOf } from '../../src/ui/model/place.ts'
import { coresText, fieldText, jobText, sentenceText, spanText, summaryOf } from '../../src/ui/model/texts.ts'
import { overviewService } from './support/overview-service.ts'

t.test('numbers are short', async (t) => {
  t.same([0, 0.4, 1023, 1536, 64 * 2 ** 20].map(bytesText), ['0 B', '0 B', '1023 B', '1.5 KiB', '64 MiB'])
  t.same([0, 0.0123, 0.5, 2].map(coresText), ['0 %', '1.2 %', '50 %', '200 %'])
  t.same([5e3, -12e4, 72e5, 2592e5].map(spanText), ['5 s', '2 min', '2 h', '3 days'])
})

t.test('a real shell reads a shown command as the same words', async (t) => {
  const word = fc.string({ unit: fc.constantFrom(...'a ~$`"\'\\*;&|<>(){}#!\n=-é') })
  const words = fc.sample(word, { seed: 1, numRuns: 300 })
  const printed = execFileSync('sh', ['-c', shellText(['printf', '%s\\0', ...words])], { encoding: 'utf8' })
  t.same(printed.split('\0').slice(0, -1), words)
})

t.test('every name has an address, and a damaged address leads to the overview', async (t) => {
  for (const name of ['shop', 'a/b', '100%', '#?', 'ü x'])
    t.same(placeOf(linkTo('stack', name)), { view: 'stack', name })
  for (const fragment of ['', '#/', '#/stack/', '#/stack/%', '#/task/t1'])
    t.same(placeOf(fragment), { view: 'overview' })
})

t.test('messages become sentences, durations have units, and a job has its result', async (t) => {
  t.same(['it is gone', 'It is gone.', 'swarmctl ui ends'].map(sentenceText), [
    'It is gone.',
    'It is gone.',
    'swarmctl ui ends.',
  ])
  t.same([fieldText('UpdateConfig.Delay', 6e9), fieldText('UpdateConfig.Parallelism', 6)], ['6s', '6'])
  t.same(
    [0, 2].map((Running) => jobText(overviewService('once', { Running, Completed: 1 }))),
    ['1 completed', '2 running, 1 completed'],
  )
})

t.test('a release does not call a removed service deployed', async (t) => {
  const summary = (...actions: readonly ('keep' | 'update' | 'remove')[]): string =>
    summaryOf({
      Stack: 'shop',
      Cause: 'deploy',
      Message: '',
      Steps: actions.map((Action, at) => ({ Action, Service: `shop_s${at}` })),
    })
  t.equal(summary('remove', 'update', 'keep'), 'Deployed s1; removed s0')
  t.equal(summary('keep', 'remove'), 'Removed s1')
})
