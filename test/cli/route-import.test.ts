// `swarmctl route import` prints the routes of a stack file, and names the labels that it cannot translate.

import { spawnSync } from 'node:child_process'
import t from 'tap'

const STACK = `services:
  traefik:
    image: traefik
    deploy:
      labels: [traefik.http.middlewares.secure.redirectscheme.scheme=https]
  web:
    image: web
    deploy:
      labels:
        traefik.enable: 'true'
        traefik.http.routers.web.rule: Host("$DOMAIN")
        traefik.http.routers.web.middlewares: secure
  db:
    image: db
    profiles: [db]
    deploy:
      labels: [traefik.tcp.routers.db.tls=true]
`

t.test('route import needs no cluster', async (t) => {
  const folder = t.testdir({ 'stack.yml': STACK, env: 'DOMAIN=a.test' })
  const files = ['--compose-file', `${folder}/stack.yml`, '--env-file', `${folder}/env`]
  const run = (...flags: string[]) =>
    spawnSync(process.execPath, ['--', 'dist/swarmctl.mjs', 'route', 'import', ...files, ...flags], {
      encoding: 'utf8',
      env: {},
    })
  t.match(run(), { status: 0, stdout: /http:\/\/a.test +web +auto +redirect=https/ })
  t.has(run('--profile', 'db', '--format', '{{.URL}}'), {
    status: 1,
    stdout: 'http://a.test\nhttps://a.test\n',
    stderr: 'service db: label traefik.tcp.routers.db.tls has no effect: publish the port instead\n',
  })
})

t.test('route import names the settings for the proxies in front of Traefik', async (t) => {
  const advice = (service: string): string => {
    const file = `${t.testdir({ 'stack.yml': `services:\n  edge:\n    image: traefik\n    ${service}\n` })}/stack.yml`
    const argv = ['--', 'dist/swarmctl.mjs', 'route', 'import', '-c', file]
    const { status, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8', env: {} })
    return `${status} ${stderr}`
  }
  const flags = [
    '--entryPoints.web.forwardedHeaders.trustedIPs=10.0.0.0/8, 192.0.2.7',
    '--entrypoints.websecure.forwardedheaders.trustedips',
    '10.0.0.0/8,2001:db8::/32',
    '--entrypoints.web.proxyProtocol.insecure=false',
  ]
  t.equal(
    advice(`command: ${JSON.stringify(flags)}`),
    '0 service edge: for forwardedHeaders.trustedIPs, run: swarmctl swarm update --label-add io.swarmctl.http.trusted-proxies=10.0.0.0/8,192.0.2.7/32,2001:db8::/32\n',
  )
  t.match(
    advice(
      'environment: [TRAEFIK_ENTRYPOINTS_WEB_PROXYPROTOCOL_TRUSTEDIPS=10.0.0.1, TRAEFIK_ENTRYPOINTS_WEB_FORWARDEDHEADERS_INSECURE=true]',
    ),
    /forwardedHeaders trusts every address.*\n.*io.swarmctl.http.proxy-protocol.from=10.0.0.1\/32\n$/,
  )
})

t.test('route import names the services that Traefik hides and the proxy would serve', async (t) => {
  const said = (traefik: string): string => {
    const router = (name: string): string => `"traefik.http.routers.${name}.rule=Host(\`${name}.test\`)"`
    const stack = `services:
  edge: {image: traefik, ${traefik}}
  public: {image: web, deploy: {labels: [${router('public')}, traefik.enable=true]}}
  private: {image: web, deploy: {labels: [${router('private')}]}}
  off: {image: web, deploy: {labels: [${router('off')}, traefik.enable=false]}}
  own: {image: web, deploy: {labels: [io.swarmctl.http=own.test]}}
`
    const argv = ['--', 'dist/swarmctl.mjs', 'route', 'import', '-c', `${t.testdir({ 'stack.yml': stack })}/stack.yml`]
    const { status, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8', env: {} })
    return `${status} ${stderr}`
  }
  const hidden = /^1 service private: Traefik hides it.*traefik.enable=false\n$/
  t.match(said('command: [--providers.swarm.exposedByDefault=false]'), hidden)
  t.match(said('environment: [TRAEFIK_PROVIDERS_DOCKER_EXPOSEDBYDEFAULT=false]'), hidden)
  t.match(
    said('command: [--configFile=/traefik.yml]'),
    /^0 service private: a Traefik with exposedByDefault=false.*\n$/,
  )
  t.match(
    said('command: ["--providers.swarm.constraints=Label(`a`, `b`)"]'),
    /^0 service public: Traefik's constraints/,
  )
})

t.test('route import names guards that have less effect than they seem to', async (t) => {
  const stack = `services:
  main:
    image: web
    deploy:
      labels: [io.swarmctl.http=a.test, io.swarmctl.http.allow=192.0.2.1, traefik.http.routers.a.middlewares=sso@file]
  canary:
    image: web
    deploy:
      labels: [io.swarmctl.http=a.test, io.swarmctl.http.weight=10, io.swarmctl.https.allow=192.0.2.1]
`
  const file = `${t.testdir({ 'stack.yml': stack })}/stack.yml`
  const { status, stderr } = spawnSync(process.execPath, ['--', 'dist/swarmctl.mjs', 'route', 'import', '-c', file], {
    encoding: 'utf8',
    env: {},
  })
  t.equal(status, 1)
  for (const text of [
    'may restrict access',
    'did you mean io.swarmctl.http.allow?',
    'loses allow when main is removed',
  ])
    t.match(stderr, text)
})
