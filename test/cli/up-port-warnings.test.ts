// `up` says where a published port bypasses ufw, or waits for the port of another program.

import t from 'tap'
import type { NodeJson, ServiceJson } from '../../src/api/responses/docker-json.ts'
import { portWarnings } from '../../src/cli/commands/up/port-warnings.ts'

const node = (Hostname: string, more: object = {}): NodeJson => ({ Description: { Hostname, ...more } }) as NodeJson
const web = {
  Spec: { Name: 'shop_web' },
  Endpoint: { Ports: [{ PublishedPort: 80, TargetPort: 80 }] },
} as unknown as ServiceJson

t.test('only a project with open ports on a node with ufw is told about it', async (t) => {
  const nodes = [node('n1'), node('n2', { Firewall: 'ufw' })]
  t.match(portWarnings([web], nodes), [/bypass ufw.* 80\/tcp on n2\./])
  t.same([portWarnings([web], [node('n1')]), portWarnings([{ ...web, Endpoint: {} }], nodes)], [[], []])
})

t.test("a port of the host's own program is named with what will happen to it", async (t) => {
  const Problem = { Code: 'PORT_IN_USE', Message: 'node n1: published port 80/tcp is in use on this node by nginx' }
  t.match(portWarnings([{ ...web, Problem }], [node('n1')]), [
    /by nginx\. The cluster takes that port as soon as it is free/,
  ])
})
