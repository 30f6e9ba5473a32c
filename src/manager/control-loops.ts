// The loops that every leader runs. When a manager loses the leadership, their signal aborts, and the next leader
// starts its own loops from the state in the store.

import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import { Allocator } from './allocator/allocator.ts'
import { AuditTrimmer } from './audit/audit-trimmer.ts'
import { RootRotation } from './ca/root-rotation.ts'
import { ScheduleController } from './cron/schedule-controller.ts'
import { CertificateController } from './http/certificate-controller.ts'
import { ProxyController } from './http/proxy-controller.ts'
import type { Controller } from './loop/controller.ts'
import { KeyedLoop, type Subscribe } from './loop/keyed-loop.ts'
import { TurnBudget } from './loop/turn-budget.ts'
import { FeatureLevel } from './membership/feature-level.ts'
import { ConstraintEnforcer } from './orchestrator/constraint-enforcer.ts'
import { JoinWatch } from './orchestrator/join-watch.ts'
import { OrphanController } from './orchestrator/orphan-controller.ts'
import { PublishedPortsWatch } from './orchestrator/published-ports-watch.ts'
import { Rebalancer } from './orchestrator/rebalancer.ts'
import { ServiceController } from './orchestrator/service-controller.ts'
import { StartFirstWatch } from './orchestrator/start-first-watch.ts'
import { TaskReaper } from './orchestrator/task-reaper.ts'
import { AccessConversion } from './people/access-conversion.ts'
import { ReleaseController } from './releases/release-controller.ts'
import { Scheduler } from './scheduler/scheduler.ts'
import type { Proposer, StoreView } from './store/types.ts'

export interface ControlLoopOptions {
  readonly view: StoreView
  /** the store's change feed; it calls the listeners synchronously after each change */
  readonly subscribe: Subscribe
  readonly proposer: Proposer
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** default: a new allocator */
  readonly allocator?: Allocator
  /** undefined where no nodes take orders about volumes */
  readonly volumeKeeper?: Controller
  /** While it returns true, the loops take only a twentieth of the time. */
  readonly mustYield?: () => boolean
}

/**
 * Creates the loops without starting them. Start them when this manager has applied the first entry of its term as
 * leader, with a signal that aborts when the leadership ends. The loops can run again in a later term.
 */
export function createControlLoops(options: ControlLoopOptions): readonly KeyedLoop[] {
  const budget = new TurnBudget(options.clock, options.mustYield)
  const allocator = options.allocator ?? new Allocator()
  const scheduler = new Scheduler()
  const controllers: readonly Controller[] = [
    new ServiceController(allocator, scheduler),
    allocator,
    scheduler,
    new ConstraintEnforcer(),
    new TaskReaper(),
    new OrphanController(),
    new PublishedPortsWatch(),
    new StartFirstWatch(),
    new Rebalancer(),
    new JoinWatch(),
    new RootRotation(),
    new ProxyController(),
    new CertificateController(),
    new FeatureLevel(),
    new AccessConversion(),
    new AuditTrimmer(),
    new ScheduleController(),
    new ReleaseController(),
    ...(options.volumeKeeper ? [options.volumeKeeper] : []),
  ]
  return controllers.map((controller) => new KeyedLoop({ ...options, controller, budget }))
}
