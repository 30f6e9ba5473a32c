// One line for each service of a release. The leader evaluates the services; swarmctl only adds the numbers of their tasks.

import type { ServiceJson } from '../../../../api/docker-json.ts'
import type { ReleaseJson, ReleaseStepJson } from '../../../../api/releases/json.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { ServiceWait, type StackReading } from '../service-wait.ts'
import { isLate } from './stack-releases.ts'

export interface StepLine {
  readonly name: string
  readonly line: string
  readonly isOpen: boolean
}

export class ReleaseProgress {
  readonly #waits = new Map<string, ServiceWait>()
  readonly #lines = new Map<string, StepLine>()

  /** Sorted by the services' names. */
  get lines(): readonly StepLine[] {
    return [...this.#lines.values()].sort((a, b) => compareText(a.name, b.name))
  }

  /**
   * Updates the progress lines from the steps of the release.
   * @param reading the stack's services and tasks. They must be read after the release, so that they have the new spec of each applied
   *   step.
   */
  read({ Steps, State, TakenBackBy }: ReleaseJson, reading: StackReading, nowMs: number): void {
    // If this release was replaced, the services now show the state of the next release.
    const isReplaced = State === 'overtaken' || TakenBackBy !== undefined
    const services = new Map([...reading.services.values()].map((service) => [service.Spec.Name, service]))
    for (const stored of Steps) {
      const step = isLate(stored) ? { ...stored, State: 'applied' as const } : stored
      const { Service: name } = step
      const isOpen = step.State === 'waiting' || step.State === 'applied'
      const isSettled = !isOpen && this.#lines.get(name)?.isOpen === false
      if (step.Action === 'remove' || isSettled || (isOpen && isReplaced)) continue
      const line = this.#line(step, services.get(name), reading, nowMs)
      if (line !== undefined) this.#lines.set(name, { name, line, isOpen })
    }
  }

  #line(
    step: ReleaseStepJson,
    service: ServiceJson | undefined,
    { tasks, nodes }: StackReading,
    nowMs: number,
  ): string | undefined {
    const { Service: name, State } = step
    const reason = step.Reason && printable(step.Reason)
    if (State === 'waiting') return reason
    if (!service) return reason ?? 'service was removed'
    const before = { create: undefined, keep: service.Spec, remove: undefined, update: service.PreviousSpec }[
      step.Action
    ]
    const wait = this.#waits.get(name) ?? new ServiceWait({ id: service.ID, name, before }, true)
    this.#waits.set(name, wait)
    wait.read(service, { tasks: tasks.get(service.ID) ?? [], nodes }, nowMs)
    if (State === 'done') return wait.finalLine
    if (State === 'failed') return wait.stage.kind === 'failed' && reason?.startsWith(wait.line) ? wait.line : reason
    return wait.isOpen ? wait.line : this.#lines.get(name)?.line
  }
}
