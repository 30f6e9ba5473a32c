// Projects whose health checks have Docker's default interval, or a very long one, on a real engine and behind the real Traefik.

import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation } from '../../e2e/support/compose-installation.ts'
import { FILE_TIMEOUT_MS, LAB_NAME } from '../../e2e/support/shared-lab.ts'

const traefik = fromConda('traefik')
if (!traefik) throw new Error('Traefik is missing: run "scripts/deps.sh --soak"')
const place = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
t.setTimeout(FILE_TIMEOUT_MS)
t.teardown(() => Lab.down(place))
const cluster = await Cluster.form(await Lab.up({ ...place, managers: 1, workers: 0 }), 'swarmd')
const host = cluster.lab.host('n1')
const OPTIONS = { timeout: 600_000 }
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s'
const CHECK = 'test: wget -qO- 127.0.0.1'
const SERVE = 'echo ok >/tmp/index.html; httpd -h /tmp'
const UP = 'swarmctl up -q --resolve-image never'
const curl = (port: number): string => `curl -s --noproxy '*' -m 20 http://${host.address}:${port}/`
t.jobs = 4

t.test('Traefik with the Docker provider answers the first request after up', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'front', host, host)
  user.write({
    'compose.yaml': `services:
  traefik: {image: 'hello:1', pull_policy: never, ports: ['8080:80'], volumes: ['${traefik}:/traefik:ro', '/var/run/docker.sock:/var/run/docker.sock'],
    entrypoint: /traefik --providers.docker.exposedbydefault=false --global.checknewversion=false}
  web: {${BOX}, healthcheck: {${CHECK}}, command: [sh, -c, '${SERVE}; exec pause'], labels: [traefik.enable=true,
    'traefik.http.routers.web.rule=PathPrefix("/")', traefik.http.services.web.loadbalancer.server.port=80]}`,
  })
  // Traefik has no health check, so `up` does not wait for its own start.
  await user.type(`${UP} traefik`)
  await cluster.waitFor('Traefik', async () => (await user.attempt(curl(8080))).stdout.includes('404'), OPTIONS.timeout)
  await user.type(UP)
  t.equal(await user.type(curl(8080)), 'ok')
})

t.test(
  'a rare check delays neither the first answer nor up, and does not run before a port is open',
  OPTIONS,
  async (t) => {
    const user = new ComposeInstallation(t, 'rare', host, host)
    user.write({
      'compose.yaml': `services:
  web: {${BOX}, ports: ['8081:80'], healthcheck: {${CHECK} || touch /too-soon, interval: 1h}, command: [sh, -c, 'sleep 5; ${SERVE}; exec pause']}
  worker: {${BOX}, healthcheck: {test: 'true', interval: 1h}}`,
    })
    const up = user.attempt(`${UP} --timeout 59s`)
    await cluster.waitFor(
      'the first answer',
      async () => (await user.attempt(curl(8081))).stdout === 'ok\n',
      OPTIONS.timeout,
    )
    t.match(await user.type('swarmctl service ps rare_web --format {{.CurrentState}}'), /^Starting/)
    t.has(await up, { code: 0 })
    t.notMatch(await user.type('swarmctl compose exec -T web ls /'), 'too-soon')
  },
)

t.test('a version that passes only its first check takes one replica, and no clients', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'sick', host, host)
  const version = (check: string) => ({
    'compose.yaml': `services: {web: {${BOX}, ports: ['8082:80'], deploy: {replicas: 2}, healthcheck: {${check}},
      command: [sh, -c, '${SERVE}; exec pause']}}`,
  })
  user.write(version(`${CHECK}, interval: 1s`))
  await user.type(UP)
  user.write(version('test: rm /tmp/index.html'))
  t.has(await user.attempt(`${UP} --timeout 60s`), { code: 1 })
  t.equal(await user.type(`for i in 1 2 3 4; do ${curl(8082)}; done`), 'ok\nok\nok\nok')
})

t.test('a rare check that fails is named after the first minute', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'typo', host, host)
  user.write({ 'compose.yaml': `services: {web: {${BOX}, healthcheck: {test: curlx, interval: 1h}}}` })
  t.match(await user.attempt(`${UP} --timeout 60s`), { code: 1, stderr: 'curlx: not found' })
})
