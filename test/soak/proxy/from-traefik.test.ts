// The commands of docs/guides/from-traefik.md, as they stand there, while the real Traefik has the ports 80 and 443.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { Web } from '../../e2e/support/web.ts'
import { ownCluster } from '../support/own-lab.ts'

const traefik = fromConda('traefik')
if (!traefik) throw new Error('Traefik is missing: run "scripts/deps.sh --soak"')
const guide = readFileSync(join(projectRoot, 'docs/guides/from-traefik.md'), 'utf8')
const commands = [...guide.matchAll(/^swarmctl ([^#\n]+)/gm)].map(([, words = '']) => words.trim().split(' '))

const cluster = await ownCluster(t, { workers: 2 })
await cluster.lab.loadImages('https')
const web = new Web(cluster)
await web.set(`image=${PROXY_IMAGE}`)
await web.swarmctl('network', 'create', '--driver=overlay', 'front')

for (const mode of ['ingress', 'host'])
  t.test(`the proxy takes the ports that Traefik has published in ${mode} mode`, async (t) => {
    await web.create(
      'shop',
      ...['--network=front', '--label=traefik.http.routers.shop.rule=Host(`shop.test`)'],
      ...['--label=traefik.http.routers.shop.entrypoints=web'],
      '--label=traefik.http.services.shop.loadbalancer.server.port=8080',
    )
    await web.swarmctl(
      ...['service', 'create', '-d', '--no-resolve-image', '--label=io.swarmctl.pull-policy=never', '--name=traefik'],
      ...['--network=front', '--constraint=node.role==manager', '--label=io.swarmctl.docker-socket.role=viewer'],
      ...[80, 443].map((port) => `--publish=published=${port},target=${port},mode=${mode}`),
      '--mount=type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock,readonly',
      ...[`--mount=type=bind,source=${traefik},target=/traefik,readonly`, '--entrypoint=/traefik', 'hello:1'],
      ...['--entrypoints.web.address=:80', '--global.checkNewVersion=false', '--providers.swarm.network=front'],
      '--providers.swarm.refreshSeconds=1',
    )
    // Only Traefik sets this header.
    t.ok((await web.echo('http://shop.test/')).headers['x-forwarded-server'], 'Traefik serves')
    t.equal(commands.length, 2)
    for (const words of commands)
      await web.swarmctl(...words, ...(words[0] === 'service' ? ['--no-resolve-image'] : []))
    for (const host of cluster.lab.hosts) t.match(await web.echo('http://shop.test/', [], host), { name: 'shop' })
    await web.swarmctl('service', 'rm', 'traefik')
    t.match(await web.echo('http://shop.test/'), { name: 'shop' }, 'the route works without Traefik')
    await web.swarmctl('service', 'rm', 'shop')
    await web.swarmctl('swarm', 'update', '--label-rm=io.swarmctl.http.traefik-labels')
    await web.waitFor('the proxy is gone', async () => (await web.swarmctl('service', 'ls', '-q')).trim() === '')
  })
