// The data plane beside other firewalls, and with old releases of nft. The texts are from real iptables and nft.
import t from 'tap'
import { MAX_REPORTED } from '../../src/api/networks/data-plane.ts'
import { hasEngineRules } from '../../src/overlay/kernel/engine-rules.ts'
import {
  engineBridges,
  forwardChanges,
  GUARD_CHAIN,
  GUARD_JUMP,
  type GuardView,
  guardChanges,
} from '../../src/overlay/kernel/forward-chain.ts'
import { inDialect, NFT_TRIAL, nftDialect } from '../../src/overlay/kernel/nft-dialect.ts'
import { restartDelayMs } from '../../src/overlay/kernel/watcher.ts'
import { largestSubnets, routedSubnets } from '../../src/overlay/report/host-facts.ts'

const OWN = ['-i fab0 -j ACCEPT', '-o fab0 -j ACCEPT']

/** The chain after the changes. */
function forward(rules: readonly string[], hasUserChain = true): readonly string[] {
  const listing = (now: readonly string[]) =>
    ['-P FORWARD DROP', ...now.map((rule) => `-A FORWARD ${rule}`), ''].join('\n')
  const now = [...rules]
  for (const [verb = '', , ...rest] of forwardChanges(listing(rules), 'fab0', hasUserChain)) {
    if (verb === '-I') {
      const at = Number(rest[0]) - 1
      if (at > now.length) throw new Error('iptables: Index of insertion too big.')
      now.splice(at, 0, rest.slice(1).join(' '))
    } else {
      const at = now.indexOf(rest.join(' '))
      if (at < 0) throw new Error('iptables: Bad rule (does a matching rule exist in that chain?).')
      now.splice(at, 1)
    }
  }
  t.same(forwardChanges(listing(now), 'fab0', hasUserChain), [], 'a second run changes nothing')
  return now
}

const DOCKER_20 = [
  '-j DOCKER-USER',
  '-j DOCKER-ISOLATION-STAGE-1',
  '-o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT',
  '-o docker0 -j DOCKER',
  '-i docker0 ! -o docker0 -j ACCEPT',
  '-i docker0 -o docker0 -j ACCEPT',
]
const DOCKER_28 = ['-j DOCKER-USER', '-j DOCKER-FORWARD']
const UFW = [
  '-j ufw-before-logging-forward',
  '-j ufw-before-forward',
  '-j ufw-after-logging-forward',
  '-j ufw-after-forward',
  '-j ufw-reject-forward',
  '-j ufw-track-forward',
]

t.test("the administrator's rules come before ours, whichever were inserted last", async (t) => {
  for (const docker of [DOCKER_20, DOCKER_28]) {
    const placed = forward(docker)
    t.same(forward([...OWN, ...docker]), placed, 'moves rules of an earlier release')
    t.same(forward([...docker.slice(0, 1), ...OWN, ...docker.slice(1)]), placed)
    t.ok(placed.indexOf('-i fab0 -j ACCEPT') > placed.indexOf('-j DOCKER-USER'))
    t.same(
      placed.filter((rule) => !OWN.includes(rule)),
      docker,
      'other rules keep their order',
    )
  }
  const late = '-i eth0 -p tcp -m tcp --dport 8080 -j DROP'
  t.same(forward([...DOCKER_28, ...OWN, late]), [...DOCKER_28, late, ...OWN], 'also a rule that is appended later')
})

t.test('a rule that refuses everything else comes after ours', async (t) => {
  const rest = '-j REJECT --reject-with icmp-host-prohibited'
  t.same(forward([...DOCKER_28, rest]), [...DOCKER_28, ...OWN, rest])
  t.same(forward([...OWN, ...DOCKER_28, rest]), [...DOCKER_28, ...OWN, rest])
  t.same(forward([rest], false), [...OWN, rest])
  t.same(
    forward(['-j DROP', ...DOCKER_28, ...OWN]),
    ['-j DROP', ...DOCKER_28, ...OWN],
    'an administrator who refuses all packets refuses ours, too',
  )
})

t.test("the administrator's ufw rules come before ours, and ufw's final rules after them", async (t) => {
  const [before, after] = [UFW.slice(0, 2), UFW.slice(2)]
  t.same(forward([...DOCKER_28, ...UFW]), [...DOCKER_28, ...before, ...OWN, ...after])
  t.same(forward([...OWN, ...UFW], false), [...before, ...OWN, ...after], 'after `ufw reload`')
})

t.test('a missing jump to DOCKER-USER is restored', async (t) => {
  t.same(forward([]), ['-j DOCKER-USER', ...OWN])
  t.same(forward([], false), OWN, 'not without that chain')
  t.same(
    forward(['-i eth0 -j DOCKER-USER']),
    ['-i eth0 -j DOCKER-USER', ...OWN],
    'not if another rule jumps there already',
  )
})

t.test("the engine's bridges are found in its rules, whatever their names are", async (t) => {
  const listing = [...DOCKER_20, '-o shop0 -j DOCKER', '-o wan0 -j ACCEPT']
    .map((rule) => `-A FORWARD ${rule}\n`)
    .join('')
  t.same(engineBridges(listing), ['docker0', 'shop0'])
})

t.test('scripts are adapted to old releases of nft', async (t) => {
  const listing = (key: number) =>
    `table inet trial {\n\tmap numbers {\n\t\ttypeof numgen inc mod 2 : ip daddr\n\t\telements = { ${key} : 192.0.2.1 }\n\t}\n}\n`
  const script = [
    '  set draining4 { type ipv4_addr; counter; }',
    'add element inet swarmctl members4_1 { 3 : 10.0.1.12, 258 : 10.0.1.13 }',
    'delete element inet swarmctl members6_2 { 3, 4 }',
    'add element inet swarmctl zones { 02:42:64:40:04:01 : 2 }',
    'add element inet swarmctl marks { 02:42:64:40:04:01 : 131074 }',
    '',
  ].join('\n')
  const newer = nftDialect(listing(1))
  t.same(newer.argv, ['nft', '-f', '-'])
  t.equal(inDialect(newer, script), script)
  const older = nftDialect(`no socket\n${listing(16777216)}`)
  t.same(older.argv.slice(0, 1), ['sh'], '0.9.8 cannot read from a socket')
  t.equal(
    inDialect(older, script),
    [
      '  set draining4 { type ipv4_addr; }',
      'add element inet swarmctl members4_1 { 50331648 : 10.0.1.12, 33619968 : 10.0.1.13 }',
      'delete element inet swarmctl members6_2 { 50331648, 67108864 }',
      'add element inet swarmctl zones { 02:42:64:40:04:01 : 512 }',
      'add element inet swarmctl marks { 02:42:64:40:04:01 : 131074 }',
      '',
    ].join('\n'),
  )
  t.match(NFT_TRIAL.input, 'typeof numgen', 'the trial uses the same kind of map')
})

t.test('a monitor that keeps ending at once is restarted with growing delays', async (t) => {
  t.same([0, 1, 2, 3].map(restartDelayMs), [2000, 2000, 4000, 8000])
  t.equal(restartDelayMs(1000), 300_000)
})

t.test('routes of the host are reported, without blackholes and our own', async (t) => {
  const routes = [
    { dst: 'default', gateway: '192.0.2.1', dev: 'eth0', flags: [] },
    { dst: '10.8.0.0/24', dev: 'tun0', flags: [] },
    { dst: '10.9.0.7', dev: 'tun0', flags: [] },
    { type: 'blackhole', dst: '100.97.0.0/16', metric: 50000, flags: [] },
    { type: 'unreachable', dst: '10.0.0.0/8', metric: 1024, flags: [] },
    { dst: '100.97.0.2', dev: 'swc-wg0a', flags: [] },
    { dst: '172.31.254.77', gateway: '169.254.77.2', dev: 'fab0', flags: ['onlink'] },
  ]
  t.same(routedSubnets(JSON.stringify(routes)), ['10.8.0.0/24', '10.9.0.7/32'])
})

t.test('a host with thousands of routes reports as many as a manager accepts', async (t) => {
  const small = Array.from({ length: 5_000 }, (_, at) => `10.20.${at >> 8}.${at & 255}/32`)
  const reported = largestSubnets([...small, '10.30.0.0/16', 'fd00::/48'])
  t.equal(reported.length, MAX_REPORTED)
  t.ok(['10.30.0.0/16', 'fd00::/48'].every((subnet) => reported.includes(subnet)))
})

const listed = (chain: string, rules: readonly string[]): string =>
  rules.map((rule) => `-A ${chain} ${rule}\n`).join('')
const guarding = (view: Partial<GuardView>): readonly string[] =>
  guardChanges({ forward: '', guard: undefined, bridges: [], isUnfiltered: true, ...view }).map((args) =>
    args.join(' '),
  )

t.test('the guard lets pass what stays within a bridge, and what the engine would route without rules', async (t) => {
  const passing = (view: Partial<GuardView>) =>
    guarding(view).flatMap((line) => /^-I \S+ 1 (?!-. fab)(.*) -j RETURN$/.exec(line)?.[1] ?? [])
  const six = { name: 'six', isEngines: true, hasAddress: true }
  const lan = { name: 'br-lan', isEngines: false, hasAddress: true }
  t.same(passing({ bridges: [six] }), ['-i six', '-o six', '-i six -o six', '-i br-+ -o br-+'])
  t.same(passing({ bridges: [six], isUnfiltered: false }), ['-i six -o six'])
  t.same(passing({ bridges: [{ ...six, hasAddress: false }, lan] }), ['-i six -o six', '-i br-lan -o br-lan'])
})

t.test('the guard stays the last rule, and forgets removed bridges', async (t) => {
  const rules = ['-i fab+ -j RETURN', '-o fab+ -j RETURN', '-j DROP']
  const whole = { isUnfiltered: false, guard: listed(GUARD_CHAIN, rules), forward: listed('FORWARD', [GUARD_JUMP]) }
  t.same(guarding(whole), [])
  t.same(guarding({ ...whole, forward: listed('FORWARD', [GUARD_JUMP, '-i wg0 -j ACCEPT']) }), [
    `-A FORWARD ${GUARD_JUMP}`,
    `-D FORWARD ${GUARD_JUMP}`,
  ])
  const former = '-i old -o old -j RETURN'
  t.same(guarding({ ...whole, guard: listed(GUARD_CHAIN, [former, ...rules]) }), [`-D ${GUARD_CHAIN} ${former}`])
  t.same(forward([GUARD_JUMP], false), [...OWN, GUARD_JUMP])
})

t.test("the engine's rules count as lost if one of its chains is out of use", async (t) => {
  const whole = {
    forward: listed('FORWARD', ['-j DOCKER-USER', '-o docker0 -j DOCKER']),
    prerouting: listed('PREROUTING', ['-m addrtype --dst-type LOCAL -j DOCKER']),
    postrouting: listed('POSTROUTING', ['-s 172.17.0.0/16 ! -o docker0 -j MASQUERADE']),
  }
  const has = (change: Partial<typeof whole>, masquerades = true) =>
    hasEngineRules({ ...whole, ...change }, 'docker0', masquerades)
  t.ok(has({}))
  t.ok(has({ forward: listed('FORWARD', ['-j DOCKER-USER', '-j DOCKER-FORWARD']) }), 'Engine 28')
  t.notOk(has({ forward: listed('FORWARD', ['-j DOCKER-USER', '-o br-0123456789ab -j DOCKER']) }), 'a later network')
  t.notOk(has({ prerouting: '' }))
  t.notOk(has({ postrouting: '' }))
  t.ok(has({ postrouting: '' }, false))
})
