// Refuses patterns that check less than they seem to. In tap's `match` and `has`, `[]` accepts any array and `{}` any object. Compare an
// empty value with `strictSame`, and write `Array` or `Object` where any will do. An empty string accepts no other string, so it may stay.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type AnyNode, parse } from 'acorn'
import { simple } from 'acorn-walk'
import t from 'tap'

/** The assertions whose second argument is a partial pattern. */
const TAKES_PATTERN = /^(?:(?:match|notMatch|has|notHas)(?:Strict)?|resolveMatch|rejects|throws)$/

/** Looks only into the pattern's own text, so it misses a value that comes from a variable or a call. */
function holdsEmpty(pattern: AnyNode | null | undefined): boolean {
  if (pattern?.type === 'ArrayExpression') return pattern.elements.length === 0 || pattern.elements.some(holdsEmpty)
  if (pattern?.type === 'ObjectExpression')
    return pattern.properties.length === 0 || pattern.properties.some(holdsEmpty)
  if (pattern?.type === 'ConditionalExpression') return [pattern.consequent, pattern.alternate].some(holdsEmpty)
  return pattern?.type === 'Property' && holdsEmpty(pattern.value)
}

function looseAssertions(code: string): readonly string[] {
  // Parsing takes most of the time.
  if (!/\[\]|\{\}/.test(code)) return []
  const found: string[] = []
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    CallExpression: ({ callee, arguments: [, pattern], start, end }) => {
      if (callee.type !== 'MemberExpression' || callee.property.type !== 'Identifier') return
      if (TAKES_PATTERN.test(callee.property.name) && holdsEmpty(pattern)) found.push(code.slice(start, end))
    },
  })
  return found
}

t.test('no pattern of an assertion holds an empty array or object', async (t) => {
  // acorn reads no TypeScript, so it gets the compiled files.
  const found = readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.d.ts'))
    .flatMap((name) =>
      looseAssertions(readFileSync(join('build/test', name.replace(/ts$/, 'js')), 'utf8')).map(
        (call) => `test/${name}: ${call}`,
      ),
    )
  t.strictSame(found, [])
})

t.test('the check finds an empty value at any depth of a pattern, and nowhere else', async (t) => {
  const loose = [
    't.match(tasks, [])',
    't.notMatch(task, { spec: { labels: {} } })',
    't.hasStrict(tasks, [{ ports: isOpen ? [80] : [] }])',
    't.rejects(start(), {})',
  ]
  const exact = [
    't.strictSame(tasks, [])',
    "t.match(run([], {}), { out: '', ports: Array })",
    't.match(task, { ...(isOpen ? { port: 80 } : {}), ports: portsOf([]) })',
  ]
  t.strictSame(looseAssertions([...loose, ...exact].join('\n')), loose)
})
