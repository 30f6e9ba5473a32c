// Scenarios: one command at a time on a service that has settled, and time for all its consequences. Random users are too hasty for that.
// A scenario only sets the stage; the watches of the client check it, as they check everything else.

import type { SeededRandom } from '../../../src/lib/random.ts'
import type { ClusterProfile } from '../cluster/cluster-profile.ts'
import type { Program } from '../cluster/cluster-programs.ts'
import { BACKUP_SCENARIOS } from './scenario-backups.ts'
import { BIND_SCENARIOS } from './scenario-binds.ts'
import { COMPOSE_SCENARIOS } from './scenario-compose.ts'
import { COPY_SCENARIOS } from './scenario-copies.ts'
import { EXTERNAL_SCENARIOS } from './scenario-external.ts'
import { FIRST_START_SCENARIOS } from './scenario-first-starts.ts'
import { FLOOR_SCENARIOS } from './scenario-floor.ts'
import { HEARTBEAT_SCENARIOS } from './scenario-heartbeats.ts'
import { HOSTNAME_SCENARIOS } from './scenario-hostnames.ts'
import { LISTENING_SCENARIOS } from './scenario-listening.ts'
import { MACHINE_SCENARIOS } from './scenario-machines.ts'
import { POD_SCENARIOS } from './scenario-pods.ts'
import { PORT_SCENARIOS } from './scenario-ports.ts'
import { RELEASE_SCENARIOS } from './scenario-releases.ts'
import { SERVER_STEP_SCENARIOS } from './scenario-server-steps.ts'
import { SERVER_SCENARIOS } from './scenario-servers.ts'
import { SERVICE_SCENARIOS } from './scenario-services.ts'
import { Stage, type StageOptions } from './scenario-stage.ts'
import { STOP_SCENARIOS } from './scenario-stops.ts'
import { WRITTEN_FILE_SCENARIOS } from './scenario-written-files.ts'

const WITHOUT_RELEASES = {
  ...SERVICE_SCENARIOS,
  ...MACHINE_SCENARIOS,
  ...HEARTBEAT_SCENARIOS,
  ...STOP_SCENARIOS,
  ...POD_SCENARIOS,
  ...BIND_SCENARIOS,
  ...LISTENING_SCENARIOS,
  ...SERVER_SCENARIOS,
  ...WRITTEN_FILE_SCENARIOS,
  ...HOSTNAME_SCENARIOS,
  ...COMPOSE_SCENARIOS,
  ...PORT_SCENARIOS,
  ...COPY_SCENARIOS,
}
const WITH_RELEASES = { ...FIRST_START_SCENARIOS, ...RELEASE_SCENARIOS, ...SERVER_STEP_SCENARIOS, ...BACKUP_SCENARIOS }
const SCENARIOS = { ...WITHOUT_RELEASES, ...WITH_RELEASES, ...EXTERNAL_SCENARIOS, ...FLOOR_SCENARIOS }

export interface Settings {
  /** a sound one */
  readonly program: Program
  readonly replicas: number
  readonly order: 'stop-first' | 'start-first'
  readonly parallelism: number
  readonly failureAction: 'pause' | 'rollback'
  readonly hasHealthCheck: boolean
  readonly migration: 'job' | 'one-shot' | 'pre_start'
  /** the machine that breaks; the leader if there is no such machine */
  readonly victim: 'leader' | 'follower' | 'worker'
}

export interface Scenario extends Settings {
  /** undefined: none is played */
  readonly name: keyof typeof SCENARIOS | undefined
}

/** Plays the seed's scenario, and leaves the cluster as it was. @throws {ClusterViolation} */
export async function playScenario(options: StageOptions & { readonly random: SeededRandom }): Promise<void> {
  const { cluster, random } = options
  const { name, ...settings } = { ...drawScenario(random, cluster.profile), ...cluster.profile.scenario }
  if (!name) return
  cluster.trace('', `scenario: ${name} ${JSON.stringify(settings)}`)
  const stage = new Stage(options, settings)
  await SCENARIOS[name](stage)
  await stage.clear()
  cluster.mark(`scenario: ${name}`)
}

function drawScenario(random: SeededRandom, { releaseEveryMs, movesOut, setsBack }: ClusterProfile): Scenario {
  const hasReleases = Boolean(releaseEveryMs)
  const ofReleases = movesOut ? EXTERNAL_SCENARIOS : WITH_RELEASES
  const ofServices = setsBack ? FLOOR_SCENARIOS : WITHOUT_RELEASES
  const pick = <const T>(items: readonly T[]): T => items[random.below(items.length)]!
  const names = Object.keys(hasReleases ? ofReleases : ofServices) as (keyof typeof SCENARIOS)[]
  return {
    name: random.float() < (hasReleases ? 0.25 : 0.5) ? pick(names) : undefined,
    program: pick(['good', 'late', 'late', 'big', 'stubborn']),
    replicas: 1 + random.below(6),
    order: pick(['stop-first', 'start-first']),
    parallelism: pick([0, 1, 1, 1, 2]),
    failureAction: pick(['pause', 'rollback']),
    hasHealthCheck: random.float() < 0.4,
    migration: pick(['job', 'one-shot', 'pre_start']),
    victim: pick(['leader', 'follower', 'worker']),
  }
}
