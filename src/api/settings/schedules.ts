// The settings of jobs that run on a schedule.

import { parseExpression, parseZone } from '../cron/expression.ts'
import { durationFrom, flag, oneOf } from './formats.ts'
import { type Format, rowMaker } from './setting.ts'

const row = rowMaker(['service'])

const ZONE: Format<string> = { accepted: 'an IANA time zone', examples: ['UTC', 'Europe/Berlin'], parse: parseZone }

export const SCHEDULE = {
  expression: row({
    label: 'io.swarmctl.schedule',
    help: 'when the job runs',
    format: {
      accepted: 'five or six fields of cron, a word such as @daily, or @every and a duration',
      examples: ['@hourly', '@daily', '@weekly'],
      parse: parseExpression,
    },
    unset: 'at each deployment',
    role: 'deployer',
  }),
  zone: row({
    label: 'io.swarmctl.schedule.time-zone',
    help: 'the time zone of a schedule that does not begin with CRON_TZ=',
    format: ZONE,
    unset: 'the cluster’s',
    role: 'deployer',
  }),
  overlap: row({
    label: 'io.swarmctl.schedule.overlap',
    help: 'whether a run that is due during another is skipped, waits for it, or stops it',
    format: oneOf('forbid', 'queue', 'replace'),
    byDefault: 'forbid',
    role: 'deployer',
  }),
  catchUp: row({
    label: 'io.swarmctl.schedule.catch-up',
    help: 'how many of the runs that an outage has prevented start after it',
    format: oneOf('one', 'none'),
    byDefault: 'one',
    role: 'deployer',
  }),
  timeout: row({
    label: 'io.swarmctl.schedule.timeout',
    help: 'a run is stopped after this time, which includes the wait for a node and all attempts',
    format: durationFrom('1s', '366d', ['10m', '1h']),
    unset: 'no limit',
    role: 'deployer',
  }),
}

export const CLUSTER_SCHEDULES = {
  zone: row({
    label: 'io.swarmctl.schedules.time-zone',
    scopes: ['cluster'],
    help: 'the time zone of schedules that name none',
    format: ZONE,
    byDefault: 'UTC',
  }),
  swarmCronjob: row({
    label: 'io.swarmctl.schedules.swarm-cronjob',
    scopes: ['cluster'],
    help: 'whether the cluster runs the services that have the labels of swarm-cronjob',
    format: flag('on', 'off'),
    byDefault: 'off',
  }),
}
