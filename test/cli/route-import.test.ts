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
    stderr: 'service db: label traefik.tcp.routers.db.tls has no effect\n',
  })
})
