// A node tells the managers when its engine is gone or hangs, but not while the engine only restarts.

import t from 'tap'
import type { NodeDescription } from '../../src/api/spec.ts'
import { EngineDescriber } from '../../src/worker/docker/engine-describer.ts'
import { VirtualClock } from '../sim/virtual-clock.ts'

t.test('an engine that fails for 20 s is a problem in the last description, until it answers', async (t) => {
  const clock = new VirtualClock()
  const works = async (): Promise<NodeDescription> => ({ Hostname: 'n1' })
  const refuses = (): Promise<NodeDescription> => Promise.reject(new Error('connection refused'))
  let engine = works
  const describer = new EngineDescriber(() => engine(), clock)
  await describer.describe()
  engine = refuses
  await t.rejects(describer.describe())
  await clock.advance(20_000)
  t.same(await describer.describe(), { Hostname: 'n1', EngineProblem: 'connection refused' })
  engine = works
  t.same(await describer.describe(), { Hostname: 'n1' })
  engine = refuses
  await t.rejects(describer.describe(), 'the patience begins again')
  engine = () => new Promise(() => {})
  t.match(await clock.wait(describer.describe(), 21_000, 'a description'), { EngineProblem: 'no answer within 20s' })
})
