/** Measures what the label `io.swarmctl.resume` adds to the start of a task that has a secret and an overlay: both are then synced to disk. */
import type { BenchCluster } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sampleOf } from '../support/measure.ts'
import { ratioError } from '../support/ratio-error.ts'
import { sum } from '../support/usage.ts'
import { deployed } from './deploy.ts'
import { makeNetwork, onOverlay, removeNetwork } from './start.ts'

const LABEL = 'io.swarmctl.resume'
const SECRET = 'bench-resume'
const TARGET = 1.05
/** Starts that are measured after each change of the label. */
const STARTS = 3

interface Swarm {
  readonly Version: { readonly Index: number }
  readonly Spec: { readonly Labels?: Readonly<Record<string, string>> }
}

async function setLabel(cluster: BenchCluster, isOn: boolean): Promise<void> {
  const leader = await cluster.leader()
  const { Version, Spec } = await cluster.api<Swarm>(leader, 'GET', '/swarm')
  const Labels = { ...Spec.Labels, [LABEL]: String(isOn) }
  await cluster.api(leader, 'POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Labels })
}

function withSecret(cluster: BenchCluster, SecretID: string): Readonly<Record<string, unknown>> {
  const spec = onOverlay('deployed', cluster, 1)
  const Secrets = [{ SecretID, SecretName: SECRET, File: { Name: SECRET, UID: '0', GID: '0', Mode: 0o444 } }]
  const { TaskTemplate } = spec
  return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate.ContainerSpec, Secrets } } }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { ours } = bench
  await makeNetwork(ours)
  const secret = { Name: SECRET, Data: Buffer.from('a password').toString('base64') }
  const { ID } = await ours.api<{ ID: string }>(await ours.leader(), 'POST', '/secrets/create', secret)
  const spec = withSecret(ours, ID)
  const [on, off]: [number[], number[]] = [[], []]
  for (const round of rounds(bench, 2 * bench.runs)) {
    for (const isOn of round % 2 === 0 ? [true, false] : [false, true]) {
      await setLabel(ours, isOn)
      // The first start would include the nodes' work for the change of the label.
      await deployed(ours, 1, spec)
      const seconds = isOn ? on : off
      for (let count = 0; count < STARTS; count++) seconds.push((await deployed(ours, 1, spec)) / 1000)
    }
    bench.say(`${on.length} starts each: ${(sum(on) / sum(off)).toFixed(3)} times as long with the label`)
  }
  await setLabel(ours, false)
  await ours.api(await ours.leader(), 'DELETE', `/secrets/${ID}`)
  await removeNetwork(ours)
  const error = ratioError(on, off)
  const reference = {
    what: 'without the label',
    sample: sampleOf(off),
    ...(error !== undefined && { ratioError: error }),
  }
  return [
    {
      name: `create → Running with ${LABEL}, 1`,
      unit: 's',
      better: 'lower',
      ours: sampleOf(on),
      reference,
      target: TARGET,
    },
  ]
}

export const resume: Measure = { name: 'resume', minutes: 2, run }
