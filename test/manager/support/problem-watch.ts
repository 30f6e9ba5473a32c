// Reads the list of problems of a SmallCluster after each change, and as time passes.

import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import type { ProblemJson } from '../../../src/api/observe/problems.ts'
import { run } from '../../../src/cli/run.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import { Onsets } from '../../../src/manager/problems/onsets.ts'
import type { ProblemFacts } from '../../../src/manager/problems/problem.ts'
import { lossyStepOf } from '../../support/lossy-advice.ts'
import type { SmallCluster } from './small-cluster.ts'

const LOOK_SECONDS = 10
const commands = new Set<string>()

export function problemsOf({ store, clock }: SmallCluster, facts: Partial<ProblemFacts> = {}): readonly ProblemJson[] {
  const known = { nowMs: clock.wallMs(), hasLeader: true, onsets: Onsets.of(store) }
  const problems = atOnce(findProblems(store, { ...known, reachability: () => 'reachable', ...facts }))
  for (const { Command, Advice } of problems)
    for (const [line] of `${Command}\n${Advice}`.matchAll(/(?<=^|`)swarmctl [^`\n]+/g)) commands.add(line)
  for (const problem of problems) assert.equal(lossyStepOf(problem), undefined, JSON.stringify(problem))
  return problems
}

/** One line for each problem. */
export function listed(cluster: SmallCluster, facts: Partial<ProblemFacts> = {}): readonly string[] {
  return problemsOf(cluster, facts).map(({ Severity, Kind, Summary }) => `${Severity} ${Kind}: ${Summary}`)
}

/** The different lists that follow each other from one second on; '' stands for an empty one. */
export async function listsDuring(
  cluster: SmallCluster,
  seconds: number,
  show: (problem: ProblemJson) => string = ({ Kind, Key }) => `${Kind} ${Key}`,
): Promise<readonly string[]> {
  const lists: string[] = []
  const look = (): void => {
    const list = problemsOf(cluster).map(show).join(', ')
    if (list !== lists.at(-1)) lists.push(list)
  }
  await cluster.clock.advance(1_000)
  look()
  const stop = cluster.store.subscribe(look)
  for (let left = seconds - 1; left > 0; left -= LOOK_SECONDS) {
    await cluster.clock.advance(Math.min(left, LOOK_SECONDS) * 1_000)
    look()
  }
  stop()
  return lists
}

/** Runs each command that the problems so far have named. One that swarmctl understands gets as far as the absent daemon. */
export async function requireKnownCommands(): Promise<void> {
  assert.ok(commands.size > 0)
  for (const line of commands) {
    const [stdout, stderr] = [new PassThrough(), new PassThrough()]
    const environment = { HOME: '/nonexistent', DOCKER_HOST: 'unix:///nonexistent/swarmd.sock' }
    await run(line.split(' ').slice(1), environment, { stdin: Readable.from([]), stdout, stderr })
    assert.match(String(stderr.read()), /nonexistent\/swarmd\.sock/, line)
  }
}
