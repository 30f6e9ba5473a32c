// The known differences between what containers see on Docker's Swarm and on ours. Each has a row in docs/reference/compatibility.md, which gives
// its reason.

import type { Facts } from './observe.ts'

export interface Difference {
  /** the first column of its row */
  readonly title: string
  /** Each matches whole lines `SUBJECT: FACT | DOCKER | OURS`. A fact that one side lacks is `-` there. */
  readonly lines: readonly RegExp[]
}

const WITH_INGRESS = 'task-(only-port|two-networks-and-port)'
const ON_TWO = '(task-two-networks-and-port|plain-(two-networks|bridge-first|overlay-first|connected|restarted))'
const pattern = (text: TemplateStringsArray, ...parts: readonly string[]): RegExp =>
  new RegExp(`^${String.raw(text, ...parts).replaceAll(' | ', ' \\| ')}$`)

export const DIFFERENCES: readonly Difference[] = [
  {
    title: 'the link for egress',
    lines: [
      pattern`\S+: link names | .* | (eth0, ethgw0|eth0, eth1, ethgw0|ethgw0, lan)`,
      pattern`task-named-link: (eth0 | ADDRESS | absent|MTU of eth0 | 1500 | ENOENT)`,
    ],
  },
  {
    title: 'a task with published ports',
    lines: [
      pattern`task-only-port: link names | eth0, eth1 | eth0`,
      pattern`${WITH_INGRESS}: link addresses | ADDRESS, (.*) | \2`,
      pattern`${WITH_INGRESS}: routes | (.*)ADDRESS, (ADDRESS, default via ADDRESS) | \2\3`,
      pattern`${WITH_INGRESS}: inspect NetworkSettings.Networks.ingress.(Gateway | "" | "ADDRESS"|IPPrefixLen | 24 | 23)`,
      pattern`task-only-port: (hosts |  | OWN@ingress OWN-SHORT-ID|own name | \S+ | OWN@ingress)`,
    ],
  },
  {
    title: 'the order of several networks',
    lines: [
      pattern`${ON_TWO}: (eth0|own name) | \S+ | OWN@(twin-\w+|bridge)`,
      pattern`${ON_TWO}: MTU of eth0 | 1\d\d0 | 1(45|50)0`,
      pattern`${ON_TWO}: link names | eth\d, eth\d | eth0, eth1`,
    ],
  },
  {
    title: 'a bridge that is connected later',
    lines: [
      pattern`plain-overlay-first: link addresses | (.*) | ADDRESS, \1`,
      pattern`plain-overlay-first: routes | (.*), default via 10.61.9.1 | \1, ADDRESS, default via ADDRESS`,
    ],
  },
  { title: '`/etc/hosts` of a task', lines: [pattern`task\S*: mount /etc/hosts | disk (r[ow]) | memory \1`] },
  {
    title: 'further names',
    lines: [
      pattern`\S+: A (1|all.tasks).twin-web | ENOTFOUND | WEB-TASK`,
      pattern`\S+: PTR WEB | ENOTFOUND | twin-web.twin-front`,
    ],
  },
  {
    title: 'log options of a task',
    lines: [pattern`task\S*: inspect HostConfig.LogConfig.Config( | {} | -|.max-file | - | "5"|.max-size | - | "20m")`],
  },
  { title: 'time to live', lines: [pattern`\S+: TTL shop.test | 600 | 1`] },
  {
    title: 'a renamed container',
    lines: [
      pattern`\S+: A (twin-sibling | ENOTFOUND | SIBLING|twin-sibling-before | SIBLING | ENOTFOUND)`,
      pattern`\S+: PTR SIBLING | twin-sibling-before.twin-local | twin-sibling.twin-local`,
    ],
  },
  {
    title: 'outside names on an internal network',
    lines: [pattern`task-internal: .* | ETIME(D?)OUT | (ESERVFAIL|EAI_AGAIN|no address)`],
  },
  {
    title: '`inspect` of a task',
    lines: [
      pattern`task\S*: inspect HostConfig.NetworkMode | "bridge" | "default"`,
      pattern`task\S*: inspect Config.StopTimeout | - | 10`,
      pattern`task-internal: inspect NetworkSettings.Ports( | {} | -|.8080/tcp | - | null)`,
    ],
  },
]

/** For the programs of peers.ts. */
export const PEER_DIFFERENCES: readonly Difference[] = [
  {
    title: 'the host name of a task that is not healthy yet',
    lines: [pattern`checked: after a reboot of all hosts | gives up | serves`],
  },
]

/** The facts in which both sides differ, as lines `SUBJECT: FACT | DOCKER | OURS`. */
export function differingLines(docker: Facts, ours: Facts): readonly string[] {
  return Object.keys({ ...docker, ...ours })
    .filter((fact) => docker[fact] !== ours[fact])
    .map((fact) => `${fact} | ${docker[fact] ?? '-'} | ${ours[fact] ?? '-'}`)
}

export function explains({ lines }: Difference, line: string): boolean {
  return lines.some((one) => one.test(line))
}

export function unexplained(lines: readonly string[], known: readonly Difference[] = DIFFERENCES): readonly string[] {
  return lines.filter((line) => !known.some((difference) => explains(difference, line)))
}
