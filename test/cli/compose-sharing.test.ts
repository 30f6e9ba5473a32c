// `network_mode: service:X` and `volumes_from` of a project, from the file to the specs.

import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { convertService } from '../../src/cli/compose/convert-service.ts'
import { loadCompose } from '../../src/cli/compose/load.ts'
import { withSharing } from '../../src/cli/compose/sharing.ts'

function specOf(name: string, services: Readonly<Record<string, string>>): ServiceSpec {
  const lines = Object.entries(services).map(([key, keys]) => `  ${key}: {image: i, ${keys}}\n`)
  const text = `services:\n${lines.join('')}volumes: {data: {}, logs: {}}\n`
  const settings = { directory: '/p', environment: {}, envFiles: [], isProject: true }
  const model = withSharing(loadCompose([{ name: 'compose.yaml', text }], settings).model)
  return convertService('shop', name, model.services.get(name)!, model).spec
}

t.test('a service joins the owner of the network, also through another service or a container name', async (t) => {
  const services = {
    vpn: 'container_name: tunnel',
    a: 'network_mode: "container:tunnel"',
    b: 'network_mode: "service:a"',
    agent: 'network_mode: host',
    c: 'network_mode: "service:agent"',
  }
  const shared = (name: string) => {
    const { Labels, TaskTemplate } = specOf(name, services)
    return [Labels?.['io.swarmctl.network-of'], TaskTemplate?.Networks]
  }
  t.strictSame(['a', 'b', 'c'].map(shared), [
    ['shop_vpn', []],
    ['shop_vpn', []],
    ['shop_agent', [{ Target: 'host' }]],
  ])
})

t.test('volumes_from takes the mounts of a service that starts first, except those that it has itself', async (t) => {
  const { Labels, TaskTemplate } = specOf('web', {
    db: 'volumes: ["data:/data", "logs:/logs", {type: tmpfs, target: /tmp}]',
    app: 'volumes_from: [db], volumes: ["/srv:/srv"]',
    web: 'volumes_from: ["app:ro"], volumes: ["/var/log:/logs/"]',
  })
  t.same(
    TaskTemplate?.ContainerSpec?.Mounts?.map(({ Source, ReadOnly, VolumeOptions }) => [
      Source,
      ReadOnly === true,
      VolumeOptions?.NoCopy === true,
    ]),
    [
      ['shop_data', true, true],
      ['/var/log', false, false],
      ['/srv', true, false],
    ],
  )
  t.equal(Labels?.['io.swarmctl.depends-on'], 'shop_app:started')
})

t.test('what cannot be shared is refused with its cause', async (t) => {
  const cases: readonly (readonly [own: string, other: string, message: RegExp])[] = [
    ['network_mode: "service:vpm"', '', /no service "vpm".*vpn/],
    ['network_mode: "container:x"', '', /no service of the project has the container_name "x"/],
    ['network_mode: "service:vpn"', 'network_mode: "service:app"', /app -> vpn -> app is a circle/],
    ['network_mode: "service:vpn", ports: ["80:80"]', '', /ports: it shares the network of vpn: move this key to vpn/],
    ['volumes_from: [vpn]', '', /those of its image cannot be shared/],
    ['volumes_from: [vpn]', 'volumes_from: [app]', /app -> vpn -> app is a circle/],
    ['volumes_from: ["vpn:x"]', '', /write SERVICE, SERVICE:ro or SERVICE:rw/],
  ]
  for (const [app, vpn, message] of cases) t.throws(() => specOf('app', { app, vpn }), message)
})
