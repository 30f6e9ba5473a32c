// The real promtool checks docs/observability/alerts.yml: its syntax, and that each rule fires for a fault and not for its healthy twin.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'
import { fromDebian } from '../../lab/image-sources.ts'

const RULES = join(process.cwd(), 'docs/observability/alerts.yml')
const promtool = fromDebian('promtool')
const needed = { skip: !promtool && 'run "scripts/deps.sh --tests"' }

/** By series: its values in promtool's notation, one every five minutes. A plain number stays for two hours. */
type Series = Readonly<Record<string, string | number>>

interface Case {
  readonly fires: Series
  readonly rests: Series
  /** of the alert, without its name */
  readonly labels: string
}

const WARNING = 'severity="warning"'
const CRITICAL = 'severity="critical"'

/** A rule about one series that keeps its labels. */
function simple(name: string, labels: string, bad: string | number, good: string | number, severity = WARNING): Case {
  const series = `${name}{${labels}}`
  return { fires: { [series]: bad }, rests: { [series]: good }, labels: `${labels},${severity}` }
}

const ofNode = (name: string, bad: string | number, good: string | number, severity = WARNING): Case =>
  simple(name, 'instance="a"', bad, good, severity)

/** Two managers report the problem, and one alert comes. */
function problem(kind: string): Case {
  const labels = `object="web",stack="shop",${CRITICAL}`
  const of = (kind: string, instance: string) => `swarmctl_problem{kind="${kind}",instance="${instance}",${labels}}`
  return { fires: { [of(kind, 'a')]: 1, [of(kind, 'b')]: 1 }, rests: { [of('service-stuck', 'a')]: 1 }, labels }
}

const node = (state: string, availability: string): string =>
  `swarmctl_node_state{node="n2",node_id="id",state="${state}",availability="${availability}"}`
const voters = (count: number): Series => ({
  'swarmctl_raft_members{kind="voter"}': 3,
  'swarmctl_raft_peer_reachable{node_id="b"}': 1,
  'swarmctl_raft_peer_reachable{node_id="c"}': count - 2,
})
const syncs = (fast: string): Series => ({
  'swarmctl_raft_fsync_latency_seconds_bucket{instance="a",le="0.1"}': fast,
  'swarmctl_raft_fsync_latency_seconds_bucket{instance="a",le="1"}': '0+100x24',
  'swarmctl_raft_fsync_latency_seconds_bucket{instance="a",le="+Inf"}': '0+100x24',
})

function ratio(
  part: string,
  whole: string,
  labels: string,
  values: readonly (string | number)[],
  severity = WARNING,
): Case {
  const [bad = 0, good = 0, all = 0] = values
  const of = (value: string | number): Series => ({ [`${part}{${labels}}`]: value, [`${whole}{${labels}}`]: all })
  return { fires: of(bad), rests: of(good), labels: `${labels},${severity}` }
}

const CASES: Readonly<Record<string, Case>> = {
  SwarmReplicasMissing: problem('replicas-missing'),
  SwarmCrashLoop: problem('crash-loop'),
  SwarmRouteFailing: problem('route-failing'),
  // The counter of a manager that restarts falls to 0, which is no kill.
  SwarmOutOfMemory: simple('swarmctl_service_oom_kills_total', 'service="web",stack="shop"', '0x22 1 1', '5x22 0 0'),
  SwarmUpdatePaused: {
    fires: { 'swarmctl_service_update_state{service="web",state="rollback_paused"}': 1 },
    rests: { 'swarmctl_service_update_state{service="web",state="completed"}': 1 },
    labels: `service="web",${WARNING}`,
  },
  // The only manager is dead, so nobody exports the metric.
  SwarmHasNoLeader: {
    fires: { 'swarm_manager_leader{instance="a"}': '1x10 stale' },
    rests: { 'swarm_manager_leader{instance="a"}': 0, 'swarm_manager_leader{instance="b"}': 1 },
    labels: CRITICAL,
  },
  SwarmManagerUnreachable: simple('swarmctl_raft_peer_reachable', 'node_id="c"', 0, 1),
  SwarmQuorumAtRisk: { fires: voters(2), rests: voters(3), labels: CRITICAL },
  SwarmLeaderChangesOften: { ...ofNode('swarmctl_raft_leader_changes_total', '0+2x24', '0x22 1 1'), labels: WARNING },
  SwarmManyNodesSilent: problem('nodes-silent'),
  SwarmNodeDown: {
    fires: { [node('down', 'active')]: 1 },
    rests: { [node('down', 'drain')]: 1, [node('ready', 'active')]: 1 },
    labels: `node="n2",node_id="id",${WARNING}`,
  },
  SwarmTasksPending: { ...simple('swarm_manager_tasks_total', 'state="pending"', 2, '0x23 2'), labels: WARNING },
  SwarmLoopStuck: simple('swarmctl_loop_problems', 'loop="allocator"', 1, 0),
  SwarmNetworkNearlyFull: ratio(
    'swarmctl_network_addresses_used',
    'swarmctl_network_addresses_usable',
    'network="n",subnet="s"',
    [95, 85, 100],
  ),
  SwarmNodeNotReady: ofNode('swarmctl_ready', 0, 1),
  SwarmEngineDown: ofNode('swarmctl_engine_up', 0, 1, CRITICAL),
  SwarmDataPlaneDown: {
    fires: { 'swarmctl_data_plane_up{instance="a"}': 0, 'swarmctl_session{instance="a"}': 1 },
    rests: { 'swarmctl_data_plane_up{instance="a"}': 0 },
    labels: `instance="a",${CRITICAL}`,
  },
  SwarmDataPlaneProblem: ofNode('swarmctl_data_plane_problems', 1, 0),
  SwarmDataPlaneDrifts: ofNode('swarmctl_data_plane_repairs_total', '0+20x24', '0+1x24'),
  SwarmCertificateExpires: ofNode('swarmctl_certificate_expiry_seconds', 500_000, 700_000),
  SwarmWebCertificateNotRenewed: simple('swarmctl_web_certificate_failures', 'host="shop"', 3, 2),
  SwarmDiskNearlyFull: ratio(
    'swarmctl_data_root_free_bytes',
    'swarmctl_data_root_size_bytes',
    'instance="a"',
    [4e9, 6e9, 1e11],
    CRITICAL,
  ),
  SwarmManagerRefusesWrites: ofNode('swarmctl_writes_refused', 1, 0, CRITICAL),
  SwarmDiskPressure: ofNode('swarmctl_disk_pressure', 1, 0),
  SwarmNoBackup: ofNode('swarmctl_backup_problem', 1, 0),
  SwarmVolumeProblem: simple('swarmctl_volume_problem', 'volume="data",node="n2"', 1, 0),
  SwarmReleaseFailed: {
    ...simple('swarmctl_release_state', 'stack="shop",state="failed"', 1, 0),
    labels: `stack="shop",${WARNING}`,
  },
  SwarmJobFailed: simple('swarmctl_job_failed', 'service="dump"', 1, 0),
  SwarmJobMissed: simple('swarmctl_job_runs_total', 'service="dump",outcome="missed"', '0x20 1x3', '0x5 1x18'),
  SwarmSlowDisk: { fires: syncs('0+50x24'), rests: syncs('0+100x24'), labels: `instance="a",${WARNING}` },
  SwarmEventLoopLate: ofNode('swarmctl_event_loop_delay_p99_seconds', 0.2, 0.05),
  SwarmWritesConflict: ratio('swarmctl_proposal_conflicts_total', 'swarmctl_proposals_total', 'instance="a"', [
    '0+30x24',
    '0+10x24',
    '0+100x24',
  ]),
}

/**
 * All cases share one test, because promtool opens a database for each. It asks for the series ALERTS, because a test of an alert itself
 * would have to repeat its texts.
 */
function unitTest(side: 'fires' | 'rests'): object {
  const series = new Map(Object.values(CASES).flatMap((one) => Object.entries(one[side])))
  return {
    interval: '5m',
    input_series: [...series].map(([name, values]) => ({
      series: name,
      values: typeof values === 'number' ? `${values}+0x24` : values,
    })),
    promql_expr_test: Object.entries(CASES).map(([alert, { labels }]) => {
      const selector = `alertname="${alert}",alertstate="firing"`
      const expected = side === 'fires' ? [{ labels: `ALERTS{${selector},${labels}}`, value: 1 }] : []
      return { expr: `ALERTS{${selector}}`, eval_time: '2h', exp_samples: expected }
    }),
  }
}

function complaints(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync(promtool ?? '', words, { encoding: 'utf8' })
  return status === 0 ? '' : stdout + stderr
}

t.test('each rule has a case', async (t) => {
  const { groups } = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { alert: string }[] }[] }
  t.same(groups.flatMap(({ rules }) => rules.map(({ alert }) => alert)).sort(), Object.keys(CASES).sort())
})

t.test('promtool accepts the rules', needed, async (t) => {
  t.equal(complaints('check', 'rules', RULES), '')
})

t.test('each rule fires for its fault, and rests without it', needed, async (t) => {
  const tests = [unitTest('fires'), unitTest('rests')]
  const folder = t.testdir({ 'tests.yml': JSON.stringify({ rule_files: [RULES], evaluation_interval: '5m', tests }) })
  t.equal(complaints('test', 'rules', join(folder, 'tests.yml')), '')
})

t.test('a web certificate is late in its last week, or on its last day if it never had a week', needed, async (t) => {
  const left = { long: '700000 520000x23', short: '520000x24', ending: '80000x24' }
  const tests = [
    {
      interval: '5m',
      input_series: Object.entries(left).map(([host, values]) => ({
        series: `swarmctl_web_certificate_expiry_seconds{host="${host}"}`,
        values,
      })),
      promql_expr_test: [
        {
          expr: 'count by (host) (ALERTS{alertname="SwarmWebCertificateNotRenewed",alertstate="firing"})',
          eval_time: '2h',
          exp_samples: ['long', 'ending'].map((host) => ({ labels: `{host="${host}"}`, value: 1 })),
        },
      ],
    },
  ]
  const folder = t.testdir({ 'tests.yml': JSON.stringify({ rule_files: [RULES], evaluation_interval: '5m', tests }) })
  t.equal(complaints('test', 'rules', join(folder, 'tests.yml')), '')
})
