// Applies the checks to a scene, with their margins and without those that a limit exempts.

import type { Case } from './case.ts'
import { CHECKS, type Check, type CheckName } from './checks.ts'
import { limitsOf } from './limits.ts'
import { type Container, containerTitle, type Scene, type Service } from './scene.ts'

export type Moment =
  | { readonly at: 'start' | 'restart' | 'stop'; readonly one: Container }
  | { readonly at: 'success' | 'failure'; readonly service: Service }

type Named = readonly [CheckName, Check]

export class Judge {
  readonly #scene: Scene
  readonly #fail: (check: CheckName, text: string) => void
  readonly #checks = new Map<Service, readonly Named[]>()
  /** by the text of each breach that lasts: since when */
  #open = new Map<string, number>()

  constructor(given: Case, scene: Scene, fail: (check: CheckName, text: string) => void) {
    this.#scene = scene
    this.#fail = fail
    for (const service of scene.services) {
      const exempt = limitsOf(given, service).flatMap(({ exempts }) => exempts)
      this.#checks.set(
        service,
        (Object.entries(CHECKS) as [CheckName, Check][]).filter(([name]) => !exempt.includes(name)),
      )
    }
  }

  /** Whether no check waits for the end of its margin. */
  get isSatisfied(): boolean {
    return this.#open.size === 0
  }

  judge(moment: Moment): void {
    const scene = this.#scene
    const [subject, service, who] =
      'one' in moment
        ? [moment.one, moment.one.service, containerTitle(moment.one)]
        : [moment.service, moment.service, moment.service.name]
    for (const [name, { at, marginMs, breach }] of this.#checks.get(service)!) {
      if (at !== moment.at || scene.nowMs - scene.surpriseMs < marginMs) continue
      const text = breach(subject as Container & Service, scene)
      if (text) this.#fail(name, `${who} ${text}`)
    }
  }

  tick(): void {
    const { nowMs, stepMs } = this.#scene
    const before = this.#open
    this.#open = new Map()
    for (const [service, checks] of this.#checks) {
      for (const [name, check] of checks) {
        const breach = check.at === 'all times' && check.breach(service, this.#scene)
        if (!breach) continue
        const text = `${service.name} ${breach}`
        const sinceMs = Math.max(stepMs, before.get(text) ?? nowMs)
        this.#open.set(text, sinceMs)
        if (nowMs - sinceMs > check.marginMs) this.#fail(name, text)
      }
    }
  }
}
