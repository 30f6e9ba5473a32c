// Regular expressions that take time in proportion to the text, whatever the pattern. JavaScript's own backtrack, so that `(a+)+$` blocks
// a process for years. A pattern becomes a list of steps (Thompson's construction), and all its paths advance together.

import { CodedError, errorMessage } from './errors.ts'

export interface PatternOptions {
  readonly ignoreCase: boolean
  /** `a{3}` has three steps. Each character of a text costs at most this many. */
  readonly stepsMax: number
}

type Edge = '^' | '$' | '\\b' | '\\B'

type Term =
  | { readonly kind: 'character'; readonly accepts: (code: number) => boolean }
  | { readonly kind: 'edge'; readonly edge: Edge }
  | { readonly kind: 'sequence' | 'choice'; readonly terms: readonly Term[] }
  | { readonly kind: 'repeat'; readonly term: Term; readonly min: number; readonly max: number }

/** `next` are indexes of steps. */
type Step = (Extract<Term, { kind: 'character' | 'edge' }> | { readonly kind: 'fork' | 'match' }) & {
  readonly next: number[]
}

/** The paths that are open after some text. A state remembers its successors, so that most characters cost one look-up. */
interface State {
  readonly steps: readonly number[]
  readonly after: 'start' | 'word' | 'other'
  readonly byAscii: (State | 'match' | undefined)[]
  readonly byOthers: Map<number, State | 'match'>
}

const TOKEN =
  /\\x[\da-f]{2}|\\u[\da-f]{4}|\\.|\[(?:\\.|[^\]\\])*\]|\(\?:|\(\?<\w+>|\(\?|(?:[*+?]|\{\d+(?:,\d*)?\})\??|./gis
const REPEAT = /^(?:([*+?])|\{(\d+)(,(\d*))?\})\??$/
const ASCII = 128
const END = -1
/** Bounds of what a pattern remembers. Beyond them it begins anew, which costs time only. */
const STATES_MAX = 256
const SUCCESSORS_MAX = 32_768

export class LinearPattern {
  readonly #steps: Step[] = [{ kind: 'match', next: [] }]
  readonly #stepsMax: number
  readonly #first: number
  readonly #seen: Uint8Array
  readonly #states = new Map<string, State>()
  #successors = 0

  /**
   * @param source JavaScript's syntax, without back references and look-around
   * @throws {CodedError} INVALID_PATTERN
   */
  constructor(source: string, { ignoreCase, stepsMax }: PatternOptions) {
    this.#stepsMax = stepsMax
    this.#first = this.#add(parse(source, ignoreCase ? 'is' : 's'), 0)
    this.#seen = new Uint8Array(this.#steps.length)
  }

  /** Whether the pattern matches anywhere in `text`. */
  test(text: string): boolean {
    let state = this.#state([], 'start')
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at)
      const next = (code < ASCII ? state.byAscii[code] : state.byOthers.get(code)) ?? this.#learn(state, code)
      if (next === 'match') return true
      state = next
    }
    return (state.byOthers.get(END) ?? this.#learn(state, END)) === 'match'
  }

  #learn(state: State, code: number): State | 'match' {
    if (++this.#successors > SUCCESSORS_MAX || this.#states.size > STATES_MAX) {
      this.#states.clear()
      this.#successors = 0
    }
    const next = this.#advance(state, code)
    if (code >= 0 && code < ASCII) state.byAscii[code] = next
    else state.byOthers.set(code, next)
    return next
  }

  #advance({ steps, after }: State, code: number): State | 'match' {
    const isWord = code !== END && /\w/.test(String.fromCharCode(code))
    const isBoundary = isWord !== (after === 'word')
    const edges = { '^': after === 'start', $: code === END, '\\b': isBoundary, '\\B': !isBoundary }
    const seen = this.#seen.fill(0)
    const open = [...steps, this.#first]
    const reached: number[] = []
    for (let index = open.pop(); index !== undefined; index = open.pop()) {
      if (seen[index]) continue
      seen[index] = 1
      const step = this.#steps[index]!
      if (step.kind === 'match') return 'match'
      if (step.kind === 'character') {
        if (code !== END && step.accepts(code)) reached.push(step.next[0]!)
      } else if (step.kind !== 'edge' || edges[step.edge]) for (const next of step.next) open.push(next)
    }
    return this.#state(reached, isWord ? 'word' : 'other')
  }

  #state(steps: readonly number[], after: State['after']): State {
    const key = after + String.fromCharCode(...steps)
    const known = this.#states.get(key)
    if (known) return known
    const state: State = { steps, after, byAscii: new Array(ASCII), byOthers: new Map() }
    this.#states.set(key, state)
    return state
  }

  /** Adds the steps of `term`, which lead on to the step `next`. @returns its first step */
  #add(term: Term, next: number): number {
    switch (term.kind) {
      case 'character':
        return this.#push({ kind: 'character', accepts: term.accepts, next: [next] })
      case 'edge':
        return this.#push({ kind: 'edge', edge: term.edge, next: [next] })
      case 'sequence':
        if (term.terms.length === 0) return this.#push({ kind: 'fork', next: [next] })
        return term.terms.reduceRight((rest, one) => this.#add(one, rest), next)
      case 'choice':
        return this.#push({ kind: 'fork', next: term.terms.map((one) => this.#add(one, next)) })
      case 'repeat':
        return this.#addRepeat(term, next)
    }
  }

  #addRepeat({ term, min, max }: Extract<Term, { kind: 'repeat' }>, next: number): number {
    let first = this.#push({ kind: 'fork', next: [next] })
    if (max === Infinity) this.#steps[first]!.next.push(this.#add(term, first))
    else for (let n = min; n < max; n++) first = this.#push({ kind: 'fork', next: [this.#add(term, first), next] })
    for (let n = 0; n < min; n++) first = this.#add(term, first)
    return first
  }

  #push(step: Step): number {
    if (this.#steps.length > this.#stepsMax)
      throw invalid(`it has more than ${this.#stepsMax} steps, with its repetitions written out`)
    return this.#steps.push(step) - 1
  }
}

function parse(source: string, flags: string): Term {
  try {
    RegExp(source, flags)
  } catch (error) {
    throw invalid(errorMessage(error).split(': ').at(-1)!.toLowerCase())
  }
  const tokens = [...(source.match(TOKEN) ?? [])]
  const group = (): Term => {
    const branches: Term[][] = [[]]
    for (let token = tokens.shift(); token !== undefined && token !== ')'; token = tokens.shift()) {
      requireSupported(token)
      const terms = branches.at(-1)!
      if (token === '|') branches.push([])
      else if (REPEAT.test(token)) terms.push({ kind: 'repeat', term: terms.pop()!, ...boundsOf(token) })
      else terms.push(token.startsWith('(') ? group() : single(token, flags))
    }
    const terms = branches.map((branch): Term => ({ kind: 'sequence', terms: branch }))
    return terms.length === 1 ? terms[0]! : { kind: 'choice', terms }
  }
  return group()
}

/** JavaScript would read some of these as plain letters, and so find other lines than the user means. */
function requireSupported(token: string): void {
  if (token === '(?') throw invalid('look-around and flags such as (?i) are not supported')
  if (/^\\[\dk]$/.test(token)) throw invalid('back references are not supported')
  if (/^\[.*\[:\w+:\]$/s.test(token)) throw invalid('classes such as [:digit:] are not supported: use \\d or [0-9]')
  if (/^\\[a-zA-Z]/.test(token) && !/^\\(?:[bBdDfnrsStvwW]$|[xu].)/.test(token))
    throw invalid(`${token} is not supported`)
}

function boundsOf(token: string): { readonly min: number; readonly max: number } {
  const [, sign, min, comma, max] = REPEAT.exec(token)!
  if (sign) return { min: sign === '+' ? 1 : 0, max: sign === '?' ? 1 : Infinity }
  return { min: Number(min), max: comma ? Number(max || Infinity) : Number(min) }
}

function single(token: string, flags: string): Term {
  if (token === '^' || token === '$' || token === '\\b' || token === '\\B') return { kind: 'edge', edge: token }
  // An expression for one character cannot backtrack.
  const native = new RegExp(token, flags)
  let last = { code: END, isAccepted: false }
  // All steps of a repetition ask about the same character.
  const accepts = (code: number): boolean => {
    if (code !== last.code) last = { code, isAccepted: native.test(String.fromCharCode(code)) }
    return last.isAccepted
  }
  return { kind: 'character', accepts }
}

function invalid(why: string): CodedError {
  return new CodedError('INVALID_PATTERN', why)
}
