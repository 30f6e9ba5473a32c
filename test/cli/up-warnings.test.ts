// What the plan of `up` says about VPN servers, and about dependencies that want no task.

import t from 'tap'
import { project } from './up-project.ts'

t.test('a new VPN server is told its way out, unless it has another one or knows it', async (t) => {
  const [admin, forwards] = ['cap_add: [NET_ADMIN]', 'sysctls: [net.ipv4.ip_forward=1]']
  const { up } = await project(t, {
    'compose.yaml': `services:
  forwarding: {image: a, ${admin}, ${forwards}}
  named: {image: openvpn, ${admin}}
  udp: {image: a, ${admin}, ports: ["1194:1194/udp"]}
  dns: {image: a, ${admin}, ports: ["53:53/udp"]}
  game: {image: a, ports: ["27015:27015/udp"]}
  told: {image: a, ${admin}, ${forwards}, environment: [WG_DEVICE=eth+]}
  bridged: {image: a, ${admin}, ${forwards}, network_mode: bridge}
  inner: {image: a, ${admin}, ${forwards}, networks: [closed]}
networks: {closed: {internal: true}}`,
  })
  const warned = async (...flags: string[]) =>
    (await up(...flags)).stderr.match(/(?<=myshop_)\w+(?= .*ethgw0.*-o eth\+)/g)
  t.same(await warned('--dry-run'), ['forwarding', 'named', 'udp'])
  t.match(await up(), { exitCode: 0, stderr: /ethgw0/ })
  t.equal(await warned('--dry-run'), null)
})

t.test('the plan names the dependencies that are not awaited', async (t) => {
  const { up } = await project(t, {
    'compose.yaml': `services:
  web: {image: a, depends_on: [agent, db, mail]}
  strict: {image: a, depends_on: {mail: {condition: service_healthy}}}
  agent: {image: a, deploy: {mode: global, placement: {constraints: [node.labels.gpu==yes]}}}
  db: {image: a}
  mail: {image: a, deploy: {replicas: 0}}`,
  })
  t.same((await up('--dry-run')).stderr.match(/.*does not wait.*/g), [
    'service myshop_web does not wait for myshop_agent, which has no node to run on',
    'service myshop_web does not wait for myshop_mail, which has 0 replicas',
  ])
})
