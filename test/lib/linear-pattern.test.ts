// LinearPattern finds what JavaScript's own expressions find, and ends for patterns at which those never would.

import fc from 'fast-check'
import t from 'tap'
import { LinearPattern } from '../../src/lib/linear-pattern.ts'

const compile = (source: string, ignoreCase = false): LinearPattern =>
  new LinearPattern(source, { ignoreCase, stepsMax: 500 })

const PIECES = String.raw`a b B é 1 . \. \d \W \s \b \B ^ $ [ab] [^a] [\]a-c] [] \x61 | | ( ( (?: ) ) * + ? *? {2} {0,2} {1,} { } ]`

function isValid(source: string): boolean {
  try {
    return !/\(\?(?!:)/.test(RegExp(source).source)
  } catch {
    return false
  }
}

t.test('a pattern matches the texts that a RegExp matches', async (t) => {
  const source = fc.string({ unit: fc.constantFrom(...PIECES.split(' ')), maxLength: 8 }).filter(isValid)
  const text = fc.string({ unit: fc.constantFrom(...'aabbBAéÉ1. ]{'.split('')), maxLength: 8 })
  const agrees = fc.property(source, fc.boolean(), fc.array(text), (source, ignoreCase, texts) => {
    const [ours, native] = [compile(source, ignoreCase), new RegExp(source, ignoreCase ? 'is' : 's')]
    return texts.every((text) => ours.test(text) === native.test(text))
  })
  t.doesNotThrow(() => fc.assert(agrees, { numRuns: 2_000 }))
})

t.test('patterns that make a RegExp backtrack for years end', async (t) => {
  const line = `${'a'.repeat(16_384)}!`
  for (const source of ['(a+)+$', '(a|aa)*b', '(.*){20}x', '((a*)*)*b']) t.equal(compile(source).test(line), false)
})

t.test('a pattern with more states than it may remember still matches', async (t) => {
  const counting = Array.from({ length: 500 }, (_, n) => n.toString(2)).join('')
  const pattern = compile('1[01]{10}x')
  t.equal(pattern.test(`${counting}10000000000x`), true)
  t.equal(pattern.test(`${counting}00000000000x`), false)
})

t.test('what is invalid, unsupported or too large is refused with its cause', async (t) => {
  const causes = {
    'a(': /unterminated group/,
    '*a': /nothing to repeat/,
    '(a)\\1': /back references/,
    'a(?=b)': /look-around/,
    '(?<!a)b': /look-around/,
    '[[:digit:]]': /use \\d/,
    '\\p{L}': /\\p is not supported/,
    'a{501}': /more than 500 steps/,
    '((){99999}){99999}': /more than 500 steps/,
    '(a{0}){999999999}': /more than 500 steps/,
  }
  for (const [source, message] of Object.entries(causes)) t.throws(() => compile(source), { message }, source)
})
