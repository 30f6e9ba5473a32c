// Finds the conditions of a compiled file, and wraps chosen ones so that a run can negate one of them.

import { type Expression, parse } from 'acorn'
import { simple } from 'acorn-walk'

export interface Span {
  readonly start: number
  readonly end: number
}

/** One for each `if` and `?:`, and the operand before each `&&` and `||`. */
export function conditionsOf(code: string): readonly Span[] {
  const found: Span[] = []
  const add = ({ start, end }: Span): void => void found.push({ start, end })
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    IfStatement: ({ test }) => add(test),
    ConditionalExpression: ({ test }) => add(test),
    LogicalExpression: ({ operator, left }) => operator !== '??' && add(lastOperand(left)),
  })
  return found
}

/** Passes each condition through `mutate` of switch.ts. Conditions may lie within each other. */
export function withSwitches(code: string, chosen: readonly (Span & { readonly id: number })[]): string {
  const insertions = chosen.flatMap(({ id, start, end }) => [
    { at: start, size: end - start, text: `mutate(${id}, ` },
    { at: end, size: 0, text: ')' },
  ])
  return insertions
    .sort((a, b) => b.at - a.at || a.size - b.size)
    .reduce((text, one) => text.slice(0, one.at) + one.text + text.slice(one.at), code)
}

function lastOperand(expression: Expression): Expression {
  return expression.type === 'LogicalExpression' && expression.operator !== '??'
    ? lastOperand(expression.right)
    : expression
}
