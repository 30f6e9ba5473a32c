// Bounds the work of templates. Managers execute users' templates, and a mistyped number in a template could otherwise block a manager.

import { TemplateError } from './template-error.ts'

/** Limits for one template, far above what a reasonable template needs. */
export const TEMPLATE_LIMITS = {
  steps: 250_000,
  outputCharacters: 16 * 1024 * 1024,
  /** Characters that are read, computed or written. */
  work: 64 * 1024 * 1024,
} as const

/** Counts the steps and the work of templates, and enforces their limits. Several templates can share one budget. */
export class TemplateBudget {
  readonly #maxWork: number
  #steps = 0
  #work = 0

  constructor(maxWork: number = TEMPLATE_LIMITS.work) {
    this.#maxWork = maxWork
  }

  get isSpent(): boolean {
    return this.#steps > TEMPLATE_LIMITS.steps || this.#work > this.#maxWork
  }

  /**
   * @param name the template's name, for the error message
   * @throws {TemplateError} if the budget is used up
   */
  spend(name: string, steps: number, work: number): void {
    this.#steps += steps
    this.#work += work
    if (!this.isSpent) return
    const characters = Math.min(this.#maxWork, TEMPLATE_LIMITS.outputCharacters)
    throw new TemplateError(`template: ${name}: more than ${TEMPLATE_LIMITS.steps} steps or ${characters} characters`)
  }
}
