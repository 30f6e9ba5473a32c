// The parts of the tutorial's test that need no hosts. documents.test.ts checks its commands, and release-check/tutorial.test.ts runs them.

import { readFileSync } from 'node:fs'
import t from 'tap'
import { isShownOutput, tutorialSteps } from './support/tutorial.ts'

t.test('every prompt, stack file and power switch of the page becomes a step', async (t) => {
  const page = readFileSync('docs/guides/tutorial.md', 'utf8')
  const steps = tutorialSteps(page)
  t.equal(steps.length, page.match(/^(?:laptop\$ |```yaml|<!-- )/gm)?.length)
  t.match(steps[0], { line: /^swarmctl cluster create prod/, output: /^Checking 3 hosts\n[^$]*n3\n$/ })
})

t.test('the page shows the version of package.json', async (t) => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
  const shown = readFileSync('docs/guides/tutorial.md', 'utf8').match(/\S+(?=\+[0-9a-f]{8}$)/gm)
  t.strictSame(new Set(shown), new Set([version]))
})

t.test('an output may differ in ids, times and the lines that the page leaves out, and in nothing else', async (t) => {
  const shown = 'eyhylkf66dyk   web   3/3   2027-03-26\n…\ndone (1)\n'
  t.ok(isShownOutput(shown, 'oxfsgprs6wuh  web  3/3  2030-01-01  \none\ntwo\ndone (1)\n'))
  t.notOk(isShownOutput(shown, 'oxfsgprs6wuh  web  2/3  2030-01-01\ndone (1)\n'))
  t.notOk(isShownOutput(shown, 'oxfsgprs6wuh  web  3/3  2030-01-01\ndone (1)\nan error\n'))
  t.notOk(isShownOutput('', 'a warning\n'))
})
