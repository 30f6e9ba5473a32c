// Users who move the service `store` out of the cluster, to another host and back. They do it in the deployments of the pipelines, many of
// which fail, and by hand.

import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { updateService } from '../../../src/manager/control/services/services.ts'
import { find } from '../../../src/manager/store/lookup.ts'
import { EXTERNAL_LABEL, STORE_HOSTNAME } from '../checks/cluster-external.ts'
import { STACK } from '../checks/cluster-release-watch.ts'
import type { Command } from './cluster-releases.ts'

export const STORE = `${STACK}_store`
export const STORE_NETWORK = { Name: `${STACK}_back`, DriverConfiguration: { Name: 'overlay' } }
const HOSTS = ['db.example.net', '192.0.2.7']
const SECOND_NS = 1e9

/** @param host undefined: the service runs in the cluster */
export function storeSpec(Image: string, host?: string): ServiceSpec {
  const spec: ServiceSpec = {
    Name: STORE,
    Labels: { [STACK_LABEL]: STACK },
    TaskTemplate: {
      ContainerSpec: { Image, Hostname: STORE_HOSTNAME },
      RestartPolicy: { Delay: SECOND_NS / 2 },
      Networks: [{ Target: STORE_NETWORK.Name }],
    },
    UpdateConfig: { Monitor: SECOND_NS, FailureAction: 'rollback' },
  }
  return standingFor(spec, host)
}

export function drawStore(random: SeededRandom, version: number): ServiceSpec {
  const programs = ['good', 'good', 'stubborn', 'stubborn', 'broken']
  return storeSpec(`${programs[random.below(programs.length)]}:${version}`, drawHost(random))
}

export function moveByHand(random: SeededRandom): Command {
  const host = drawHost(random)
  return {
    text: `service update ${STORE} ${host ? `--label-add ${EXTERNAL_LABEL}=${host}` : `--label-rm ${EXTERNAL_LABEL}`}`,
    perform: (context) => {
      const { id, meta, spec } = find(context.view, 'service', STORE)
      const unchanged = { registryAuth: '', registryAuthFrom: '', rollback: '' }
      return updateService(context, { ...unchanged, service: id, version: meta.version, spec: standingFor(spec, host) })
    },
  }
}

function drawHost(random: SeededRandom): string | undefined {
  return HOSTS[random.below(2 * HOSTS.length)]
}

function standingFor(spec: ServiceSpec, host: string | undefined): ServiceSpec {
  const { [EXTERNAL_LABEL]: _before, ...others } = spec.Labels ?? {}
  const Labels = host ? { ...others, [EXTERNAL_LABEL]: host } : others
  return { ...spec, Labels, Mode: { Replicated: { Replicas: host ? 0 : 1 } } }
}
