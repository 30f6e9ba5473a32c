// This version takes over the states that released versions have stored, and replaces none of their tasks. test/stored/README.md
// describes them.

import t from 'tap'
import { externalHost } from '../../src/api/services/external-host.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { parseTime } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { firstOrRest } from '../support/soak.ts'
import { storedBackup } from '../support/stored-file.ts'
import { SmallCluster } from './support/small-cluster.ts'

/** The spec as a client that sorts in another way would post it back. */
function reordered(spec: ServiceSpec): ServiceSpec {
  const lists = new Set(['Env', 'Mounts', 'Secrets', 'Configs', 'Networks', 'Aliases'])
  return JSON.parse(JSON.stringify(spec), (field, value: unknown) =>
    lists.has(field) && Array.isArray(value) ? value.toReversed() : value,
  ) as ServiceSpec
}

const SAMPLES = ['c6368a69d', 'ce13072', '730416e', 'f0481de', 'bf112e0', '6c5a123', '6ee9a00', '57b85b2-volumes']

for (const sample of firstOrRest(SAMPLES))
  t.test(`the upgrade from ${sample} replaces no task`, async (t) => {
    const backup = await storedBackup(`${sample}.backup`)
    const cluster = new SmallCluster()
    const { clock, store } = cluster
    t.teardown(() => cluster.stop())
    await clock.advance(parseTime(backup.manifest.createdAt) - clock.wallMs())
    cluster.log.restore(backup)
    const services = store.list('service').filter(({ jobStatus }) => !jobStatus)
    const running = (): readonly string[] => services.flatMap(({ id }) => cluster.running(id).map((task) => task.id))
    const before = running()
    const withTasks = services.filter(({ stopped, spec }) => !stopped && !externalHost(spec))
    t.ok(before.length >= withTasks.length && withTasks.length > 0)

    cluster.elect()
    await clock.advance(10_000)
    const stored = store.cluster()!
    const object = { ...stored, featureLevel: OWN_FEATURE_LEVEL }
    await cluster.write([{ kind: 'update', object, expectedVersion: stored.meta.version }])
    await clock.advance(30_000)
    t.same(running(), before)

    // Any update resumes a paused one.
    for (const { id, updateStatus } of services)
      if (updateStatus?.State !== 'paused') await cluster.update(id, reordered)
    await clock.advance(30_000)
    t.same(running(), before, 'nor does the first update that changes nothing')
  })
