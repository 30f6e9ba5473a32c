// The loops that every leader runs. When a manager loses the leadership, their signal aborts, and the next leader
// starts its own loops from the state in the store.

import { Allocator } from './allocator/allocator.ts'
import { AuditTrimmer } from './audit/audit-trimmer.ts'
import { RootRotation } from './ca/root-rotation.ts'
import { routePorts } from './http/service-routes.ts'
import type { Controller } from './loop/controller.ts'
import { KeyedLoop } from './loop/keyed-loop.ts'
import type { LoopOptions } from './loop/loop-options.ts'
import { TurnBudget } from './loop/turn-budget.ts'
import { AccessConversion } from './membership/access-conversion.ts'
import { EncryptionJoiners } from './membership/encryption-joiners.ts'
import { EncryptionStages } from './membership/encryption-stage.ts'
import { FeatureLevel } from './membership/feature-level.ts'
import { OrphanController } from './orchestrator/orphan-controller.ts'
import { PublishedPortsWatch } from './orchestrator/published-ports-watch.ts'
import { ServiceController } from './orchestrator/service-controller.ts'
import { StartFirstWatch } from './orchestrator/start-first-watch.ts'
import { TaskReaper } from './orchestrator/task-reaper.ts'
import { CertificateController } from './proxy/certificate-controller.ts'
import { ProxyController } from './proxy/proxy-controller.ts'
import { VolumeOwners } from './rbac/volume-owners.ts'
import { JoinWatch } from './rebalance/join-watch.ts'
import { Rebalancer } from './rebalance/rebalancer.ts'
import { PassedOverKeeper } from './releases/passed-over-keeper.ts'
import { PublishOnKeeper } from './releases/publish-on-keeper.ts'
import { ReleaseController } from './releases/release-controller.ts'
import { Scheduler } from './scheduler/scheduler.ts'
import { ScheduleController } from './schedules/schedule-controller.ts'
import { BindKeeper } from './volumes/claims/bind-keeper.ts'
import { HostnameKeeper } from './volumes/claims/hostname-keeper.ts'
import { ProjectClaims } from './volumes/claims/project-claims.ts'
import { DatabaseVolumeKeeper } from './volumes/database-volume-keeper.ts'
import { StayConversion } from './volumes/stay-conversion.ts'
import { VOLUME_TIES } from './volumes/volume-ties.ts'
import { WrittenVolumeKeeper } from './volumes/written-volume-keeper.ts'

export interface ControlLoopOptions extends LoopOptions {
  readonly allocator?: Allocator
  /** the controller that copies and moves volumes; undefined if there are no nodes to send its commands to */
  readonly volumeKeeper?: Controller
  /** While this returns true, the loops use only about 5% of the event loop's time. */
  readonly mustYield?: () => boolean
  readonly hasSession?: (nodeId: string) => boolean
}

/**
 * Creates the loops without starting them. Start them when this manager has applied the first entry of its term as
 * leader, with a signal that aborts when the leadership ends. The loops can run again in a later term.
 */
export function createControlLoops(options: ControlLoopOptions): readonly KeyedLoop[] {
  const budget = new TurnBudget(options.clock, options.mustYield)
  const allocator = options.allocator ?? new Allocator()
  const scheduler = new Scheduler(VOLUME_TIES)
  const controllers: readonly Controller[] = [
    new StayConversion(),
    new ServiceController({ volumes: VOLUME_TIES, routePorts, hasSession: options.hasSession }, allocator, scheduler),
    allocator,
    scheduler,
    new TaskReaper(),
    new OrphanController(),
    new PublishedPortsWatch(),
    new StartFirstWatch(),
    new BindKeeper(),
    new ProjectClaims(),
    new VolumeOwners(),
    new HostnameKeeper(),
    new DatabaseVolumeKeeper(),
    new WrittenVolumeKeeper(),
    new Rebalancer(),
    new JoinWatch(),
    new RootRotation(),
    new ProxyController(),
    new CertificateController(),
    new FeatureLevel(),
    new EncryptionStages(),
    new EncryptionJoiners(),
    new AccessConversion(),
    new AuditTrimmer(),
    new ScheduleController(),
    new ReleaseController(),
    new PublishOnKeeper(),
    new PassedOverKeeper(),
    ...(options.volumeKeeper ? [options.volumeKeeper] : []),
  ]
  return controllers.map((controller) => new KeyedLoop({ ...options, controller, budget }))
}
