// Runs the commands of a case under Compose and under swarmctl, and compares the two after each.

import { errorMessage } from '../../src/lib/errors.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Breach } from '../sim/past-failures.ts'
import type { Remedy, Step } from './allowances.ts'
import { type Command, drawCommands, lineOf } from './commands.ts'
import { DIFFERENCES } from './differences.ts'
import { type Both, type Facts, type Mismatch, mismatches, type Outcome, summaryOf } from './facts.ts'
import { drawProject, FILES, type Project, textOf } from './project.ts'
import type { Side } from './side.ts'

export interface Case {
  readonly project: Project
  readonly commands: readonly Command[]
}

export interface Result {
  readonly breach: Breach | undefined
  /** the files and the commands, and after a breach what both sides have shown */
  readonly report: string
  /** how many of the commands have run */
  readonly commands: number
}

export function caseOf(seed: number): Case {
  const random = new SeededRandom(seed)
  const project = drawProject(random)
  return { project, commands: drawCommands(random, project) }
}

export async function runCase({ project, commands }: Case, sides: Both<Side>): Promise<Result> {
  const lines = FILES.map((file) => `# ${file}\n${textOf(project, file)}`)
  let before = await onBoth((side) => sides[side].look())
  for (const [at, command] of commands.entries()) {
    const results = await onBoth((side) => sides[side].run(command))
    for (const further of DIFFERENCES.flatMap(({ followUp }) => followUp?.(command, project) ?? []))
      await sides.compose.run(further)
    lines.push(`$ ${lineOf(command)}`)
    try {
      const after = await onBoth(async (side) => ({ ...(await sides[side].look()), code: results[side].code }))
      lines.push(...linesOf(after))
      const remedies = remediesFor({ project, command, before, after })
      const equal = remedies.length > 0 ? await remedied(sides, remedies) : after
      before = await onBoth(async (side) => ({ ...equal[side], volumes: sides[side].stamp() }))
    } catch (error) {
      const check = `${command.verb}: ${error instanceof Unexplained ? error.fact : 'rest'}`
      const outputs = Object.entries(results).map(([side, one]) => `# ${side} said\n${one.stdout}${one.stderr}`)
      const breach = { check, text: `${lineOf(command)}: ${errorMessage(error)}` }
      return { breach, report: [...lines, '', ...outputs].join('\n'), commands: at + 1 }
    }
  }
  return { breach: undefined, report: lines.join('\n'), commands: commands.length }
}

class Unexplained extends Error {
  readonly fact: Mismatch['fact']

  constructor(all: readonly Mismatch[], when = '') {
    const texts = all.map(
      ({ fact, of, compose, swarmctl }) =>
        `${fact}${of && ` of ${of}`}: "${compose}" under Compose, "${swarmctl}" here`,
    )
    super(`${when}${texts.join('; ')}`)
    this.fact = all[0]!.fact
  }
}

/** @throws {Unexplained} */
function remediesFor(step: Step): readonly Remedy[] {
  const found = mismatches(step.after).map((mismatch) => ({
    mismatch,
    remedy: DIFFERENCES.map(({ allows }) => allows?.(mismatch, step)).find(Boolean),
  }))
  const unexplained = found.flatMap(({ mismatch, remedy }) => (remedy ? [] : mismatch))
  if (unexplained.length > 0) throw new Unexplained(unexplained)
  const remedies = found.flatMap(({ remedy }) => (remedy && remedy.kind !== 'none' ? remedy : []))
  return [...new Map(remedies.map((remedy) => [JSON.stringify(remedy), remedy])).values()]
}

/** @throws {Unexplained} unless both sides are then equal */
async function remedied(sides: Both<Side>, remedies: readonly Remedy[]): Promise<Both<Facts>> {
  for (const remedy of remedies) if (remedy.kind === 'command') await sides[remedy.side].run(remedy.command)
  const { volumes } = await sides.swarmctl.look()
  await sides.compose.look()
  for (const remedy of remedies) {
    if (remedy.kind === 'restore') await sides.compose.createVolume(remedy.volume)
    if (remedy.kind !== 'none' && remedy.volume !== undefined)
      sides.compose.fill(remedy.volume, volumes[remedy.volume]!)
  }
  const facts = await onBoth(async (side) => ({ ...(await sides[side].look()), code: 0 }))
  const left = mismatches(facts)
  if (left.length > 0) throw new Unexplained(left, 'after the remedy of an allowed difference, ')
  return facts
}

function linesOf(after: Both<Outcome>): readonly string[] {
  const [compose, swarmctl] = [summaryOf(after.compose), summaryOf(after.swarmctl)]
  return compose === swarmctl ? [`  both:     ${compose}`] : [`  compose:  ${compose}`, `  swarmctl: ${swarmctl}`]
}

async function onBoth<T>(work: (side: keyof Both<T>) => Promise<T>): Promise<Both<T>> {
  const [compose, swarmctl] = await Promise.all([work('compose'), work('swarmctl')])
  return { compose, swarmctl }
}
