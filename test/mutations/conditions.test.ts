// A mutation negates one condition, and changes nothing else.

import { runInNewContext } from 'node:vm'
import t from 'tap'
import { conditionsOf, withSwitches } from './conditions.ts'
import { mutate, reached } from './switch.ts'

const CODE = `if (a && (b || c) && d) (e ?? f) ? 'then' : 'else'; else 'if && ||'`

t.test('each branch and each operator has one condition, and a string has none', async (t) => {
  const texts = conditionsOf(CODE).map(({ start, end }) => CODE.slice(start, end))
  t.strictSame(texts.sort(), ['a', 'a && (b || c) && d', 'b', 'c', 'e ?? f'])
})

t.test('without a mutation, the code keeps its result and notes which conditions it has reached', async (t) => {
  const code = 'a || (b && c)'
  const chosen = conditionsOf(code).map((span) => ({ ...span, id: span.start }))
  t.equal(runInNewContext(withSwitches(code, chosen), { mutate, a: 'first' }), 'first')
  t.strictSame([...reached], [0])
})

t.test('conditions that lie within each other are negated one by one', async (t) => {
  const chosen = conditionsOf(CODE).map((span, id) => ({ ...span, id }))
  const resultWith = (text: string): unknown => {
    const active = chosen.find(({ start, end }) => CODE.slice(start, end) === text)?.id
    const negate = (id: number, value: unknown): unknown => (id === active ? !value : value)
    return runInNewContext(withSwitches(CODE, chosen), { mutate: negate, a: 1, b: 0, c: 0, d: 1, e: 1, f: 0 })
  }
  t.strictSame(['', 'a', 'b', 'a && (b || c) && d'].map(resultWith), ['if && ||', 'if && ||', 'then', 'then'])
})
