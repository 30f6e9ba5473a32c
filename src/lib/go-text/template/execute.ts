// Executes a parsed template with a value, like Go's text/template, including its errors.

import { quote } from '../fmt.ts'
import { FunctionError, type FunctionTable, fits, type Parameter } from './functions.ts'
import type { Operand, Pipeline, Template, TemplateNode } from './parse.ts'
import { TEMPLATE_LIMITS, TemplateBudget } from './template-budget.ts'
import { TemplateError } from './template-error.ts'
import {
  GoFloat,
  GoMethod,
  GoNil,
  GoStruct,
  isList,
  isMap,
  isTrue,
  printValue,
  sortedEntries,
  typeName,
  type Value,
} from './value.ts'

class LoopSignal extends Error {}
/** Created once, because capturing the stack trace of a new error costs more than a hundred template steps. */
const SIGNALS = { break: new LoopSignal('break'), continue: new LoopSignal('continue') } as const

/**
 * Returns the template's output for the value `dot`.
 * @throws {TemplateError} with Go's text
 */
export function executeTemplate(
  template: Template,
  dot: Value,
  functions: FunctionTable,
  options: { readonly missingKeyIsError?: boolean; readonly budget?: TemplateBudget | undefined } = {},
): string {
  const run = new Execution(
    template,
    functions,
    options.missingKeyIsError ?? false,
    options.budget ?? new TemplateBudget(),
  )
  run.list(template.nodes, dot, [['$', dot]])
  return run.output
}

type Scope = [string, Value][]

const TEMPLATE_DEPTH_MAX = 500
/** Maximum combined nesting of template calls and blocks. More would exhaust the stack. */
const BLOCK_DEPTH_MAX = 1_200
/** The budget cost of one operand, or of one entry of a list or map, in characters. */
const OPERAND_WORK = 16

class Execution {
  output = ''
  #depth = 0
  #blocks = 0
  readonly #budget: TemplateBudget
  readonly #template: Template
  readonly #functions: FunctionTable
  readonly #missingKeyIsError: boolean

  constructor(template: Template, functions: FunctionTable, missingKeyIsError: boolean, budget: TemplateBudget) {
    this.#budget = budget
    this.#template = template
    this.#functions = functions
    this.#missingKeyIsError = missingKeyIsError
  }

  list(nodes: readonly TemplateNode[], dot: Value, scope: Scope): void {
    if (this.#blocks === BLOCK_DEPTH_MAX) {
      throw new TemplateError(
        `template: ${this.#template.name}: more than ${BLOCK_DEPTH_MAX} blocks within one another`,
      )
    }
    this.#blocks++
    try {
      for (const node of nodes) this.#node(node, dot, scope)
    } finally {
      this.#blocks--
    }
  }

  #node(node: TemplateNode, dot: Value, scope: Scope): void {
    this.#step()
    switch (node.kind) {
      case 'text':
        this.#write(node.text)
        return
      case 'action': {
        const value = this.#pipeline(node.pipeline, dot, scope)
        if (node.pipeline.declare.length === 0) this.#write(printValue(value))
        return
      }
      case 'if':
      case 'with': {
        const inner: Scope = [...scope]
        const value = this.#pipeline(node.pipeline, dot, inner)
        const next = node.kind === 'with' && isTrue(value) ? value : dot
        this.list(isTrue(value) ? node.body : node.otherwise, next, inner)
        this.#writeBack(scope, inner)
        return
      }
      case 'range':
        this.#range(node, dot, scope)
        return
      case 'break':
      case 'continue':
        throw SIGNALS[node.kind]
      case 'template': {
        const body = this.#template.defined.get(node.name)
        const place = { at: node.at, source: `{{template ${quote(node.name)}}}` }
        if (!body) throw this.#error(place, `template ${quote(node.name)} not defined`)
        const value = node.pipeline ? this.#pipeline(node.pipeline, dot, scope) : undefined
        if (++this.#depth > TEMPLATE_DEPTH_MAX)
          throw this.#error(place, `exceeded maximum template depth (${TEMPLATE_DEPTH_MAX})`)
        this.list(body, value, [['$', value]])
        this.#depth--
        return
      }
    }
  }

  /**
   * Copies the variables of a block back to the block around it. An assignment such as `{{$x = 1}}` also changes
   * variables that were declared outside the block.
   */
  #writeBack(outer: Scope, inner: Scope): void {
    for (let i = 0; i < outer.length; i++) outer[i] = inner[i]!
  }

  #range(node: TemplateNode & { kind: 'if' | 'with' | 'range' }, dot: Value, scope: Scope): void {
    const value = this.#evaluate({ ...node.pipeline, declare: [] }, dot, scope)
    const items: [Value, Value][] = []
    if (isList(value)) for (const [i, item] of value.entries()) items.push([i, item])
    else if (isMap(value)) for (const entry of sortedEntries(value)) items.push(entry)
    else if (typeof value === 'number') {
      for (let i = 0; i < value; i++) {
        this.#step()
        items.push([i, i])
      }
    } else if (value !== null && value !== undefined) {
      const operand = node.pipeline.commands[0]!.args[0]!
      throw this.#error(operand, `range can't iterate over ${printValue(value)}`)
    }
    if (items.length === 0) {
      this.list(node.otherwise, dot, scope)
      return
    }
    const { declare, assign } = node.pipeline
    this.#work(items.length * (OPERAND_WORK + scope.length))
    for (const [key, item] of items) {
      const inner: Scope = [...scope]
      const values = declare.length === 2 ? [key, item] : [item]
      for (const [i, name] of declare.entries()) this.#bind(inner, name, values[i], assign)
      try {
        this.list(node.body, item, inner)
      } catch (error) {
        if (!(error instanceof LoopSignal)) throw error
        this.#writeBack(scope, inner)
        if (error === SIGNALS.break) return
        continue
      }
      this.#writeBack(scope, inner)
    }
  }

  #bind(scope: Scope, name: string, value: Value, assign: boolean): void {
    const at = assign ? scope.findLastIndex(([key]) => key === name) : -1
    if (at >= 0) scope[at] = [name, value]
    else scope.push([name, value])
  }

  #pipeline(pipeline: Pipeline, dot: Value, scope: Scope): Value {
    const value = this.#evaluate(pipeline, dot, scope)
    for (const name of pipeline.declare) this.#bind(scope, name, value, pipeline.assign)
    return value
  }

  #evaluate(pipeline: Pipeline, dot: Value, scope: Scope): Value {
    let value: Value
    for (const [i, command] of pipeline.commands.entries()) {
      const piped: Value[] = i === 0 ? [] : [value]
      const [first, ...rest] = command.args
      if (first!.kind === 'function') {
        value = this.#call(first!, first!.name, command.source, rest, dot, scope, piped)
        continue
      }
      if (first!.kind === 'nil') throw this.#error(first!, 'nil is not a command')
      const given = rest.length > 0 || piped.length > 0
      const args = () => [...rest.map((operand) => this.#operand(operand, dot, scope)), ...piped]
      value = this.#operand(first!, dot, scope, given ? args : undefined)
    }
    return value
  }

  #call(
    at: Operand,
    name: string,
    source: string,
    rest: readonly Operand[],
    dot: Value,
    scope: Scope,
    piped: readonly Value[],
  ): Value {
    this.#work(OPERAND_WORK)
    if (name === 'and' || name === 'or') {
      // Operands are evaluated one at a time, because `and` and `or` must not evaluate operands after the one that decides the result.
      let value: Value
      for (const operand of rest) {
        value = this.#operand(operand, dot, scope)
        if (isTrue(value) === (name === 'or')) return value
      }
      return piped.length > 0 ? piped[0] : value
    }
    const func = this.#functions.get(name)
    if (!func) throw this.#error(at, `"${name}" is not a defined function`)
    const { parameters, more } = func
    const count = rest.length + piped.length
    if (parameters && (more === undefined ? parameters.length !== count : parameters.length > count)) {
      const want = `${more === undefined ? '' : 'at least '}${parameters.length}`
      throw this.#error(at, `wrong number of args for ${name}: want ${want} got ${count}`)
    }
    const args = rest.map((operand, i) => {
      const value = this.#operand(operand, dot, scope)
      this.#checkArgument(operand, value, parameters?.[i] ?? more ?? 'any')
      return value
    })
    const last = more ?? parameters?.at(-1) ?? 'any'
    if (piped.length > 0 && !fits(piped[0], last)) {
      throw this.#error(at, `wrong type for value; expected ${last}; got ${typeName(piped[0])}`)
    }
    try {
      const all = [...args, ...piped]
      this.#produce(all.reduce((sum: number, value) => sum + sizeOf(value), 0))
      this.#produce(func.addedSize?.(all) ?? 0)
      const result = func.call(all)
      this.#produce(sizeOf(result))
      return result
    } catch (error) {
      if (!(error instanceof FunctionError)) throw error
      throw this.#error({ ...at, source }, `error calling ${name}: ${error.message}`)
    }
  }

  #checkArgument(operand: Operand, value: Value, parameter: Parameter): void {
    if (fits(value, parameter)) return
    const literal = operand.kind === 'number' || operand.kind === 'string' || operand.kind === 'bool'
    throw this.#error(
      operand,
      literal
        ? `expected ${parameter === 'int' ? 'integer' : parameter}; found ${operand.source}`
        : `wrong type for value; expected ${parameter}; got ${typeName(value)}`,
    )
  }

  #operand(operand: Operand, dot: Value, scope: Scope, args?: () => Value[]): Value {
    this.#work(OPERAND_WORK + scope.length + operand.source.length)
    const refuseArgs = (value: Value) => {
      if (args) throw this.#error(operand, `can't give argument to non-function ${operand.source}`)
      return value
    }
    switch (operand.kind) {
      case 'dot':
        return refuseArgs(dot)
      case 'nil':
        return null
      case 'string':
        return refuseArgs(operand.text)
      case 'number':
        return refuseArgs(operand.float ? new GoFloat(operand.value) : operand.value)
      case 'bool':
        return refuseArgs(operand.value)
      case 'field':
        return this.#path(operand, dot, operand.path, args)
      case 'variable': {
        const found = scope.findLast(([name]) => name === operand.name)
        return operand.path.length === 0 ? refuseArgs(found?.[1]) : this.#path(operand, found?.[1], operand.path, args)
      }
      case 'chain':
        return this.#path(operand, this.#operand(operand.base, dot, scope), operand.path, args)
      case 'function':
        return this.#call(operand, operand.name, operand.source, [], dot, scope, [])
      case 'pipeline':
        return refuseArgs(this.#pipeline(operand.pipeline, dot, scope))
    }
  }

  #path(operand: Operand, start: Value, path: readonly string[], args?: () => Value[]): Value {
    let value = start
    for (const [i, name] of path.entries()) {
      const last = i === path.length - 1
      value = this.#field(operand, value, name, last && args ? args : undefined)
    }
    return value
  }

  #field(operand: Operand, receiver: Value, name: string, args?: () => Value[]): Value {
    if (receiver === undefined) throw this.#error(operand, `nil data; no entry for key "${name}"`)
    if (receiver instanceof GoNil) {
      const known = receiver.fields.has(name)
      throw this.#error(
        operand,
        known
          ? `nil pointer evaluating ${receiver.typeName}.${name}`
          : `can't evaluate field ${name} in type ${receiver.typeName}`,
      )
    }
    if (receiver === null) throw this.#error(operand, `nil pointer evaluating interface {}.${name}`)
    let value: Value
    if (receiver instanceof GoStruct) {
      if (!receiver.has(name)) throw this.#error(operand, `can't evaluate field ${name} in type ${receiver.typeName}`)
      value = receiver.get(name)
    } else if (isMap(receiver)) {
      if (this.#missingKeyIsError && !receiver.has(name)) {
        throw this.#error(operand, `map has no entry for key "${name}"`)
      }
      value = receiver.get(name)
    } else throw this.#error(operand, `can't evaluate field ${name} in type ${typeName(receiver)}`)
    if (value instanceof GoMethod) {
      const given = args?.() ?? []
      if (given.length === 0) throw this.#error(operand, `wrong number of args for ${name}: want 1 got 0`)
      return value.call(given)
    }
    if (args) throw this.#error(operand, `${name} has arguments but cannot be invoked as function`)
    return value
  }

  #step(): void {
    this.#budget.spend(this.#template.name, 1, 0)
  }

  #work(characters: number): void {
    this.#budget.spend(this.#template.name, 0, characters)
  }

  /** Charges the budget for an intermediate string, which may not be longer than the limit for the whole output. */
  #produce(characters: number): void {
    this.#work(characters > TEMPLATE_LIMITS.outputCharacters ? Infinity : characters)
  }

  #write(text: string): void {
    this.#work(this.output.length + text.length > TEMPLATE_LIMITS.outputCharacters ? Infinity : text.length)
    this.output += text
  }

  #error(operand: { readonly at: number; readonly source: string }, message: string): TemplateError {
    const before = this.#template.source.slice(0, operand.at)
    const line = before.split('\n').length
    const column = operand.at - (before.lastIndexOf('\n') + 1)
    const { name } = this.#template
    return new TemplateError(
      `template: ${name}:${line}:${column}: executing ${quote(name)} at <${operand.source}>: ${message}`,
    )
  }
}

/** The approximate length of the value as text. */
function sizeOf(value: Value): number {
  if (typeof value === 'string') return value.length
  let size = 0
  if (isList(value)) for (const item of value) size += 1 + sizeOf(item)
  else if (isMap(value)) for (const [key, item] of value) size += key.length + sizeOf(item)
  else if (value instanceof GoStruct) size = printValue(value).length
  return size
}
