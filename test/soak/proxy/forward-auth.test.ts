// The real oauth2-proxy guards routes, as its guides for Caddy and Traefik set it up.

import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Web } from '../../e2e/support/web.ts'
import { ANN } from '../../support/htpasswd.ts'

const program = fromConda('oauth2-proxy')
if (!program) {
  t.plan(0, 'there is no oauth2-proxy: run "scripts/deps.sh --soak"')
  process.exit(0)
}

const STACK = `
services:
  oauth:
    image: echo:1
    entrypoint: [/oauth2-proxy]
    command: [--http-address=0.0.0.0:4180, --reverse-proxy, --provider=github, --client-id=a, --client-secret=b, "--email-domain=*",
      --cookie-secret=0123456789abcdef, --htpasswd-file=/run/secrets/users, --set-xauthrequest, "--upstream=static://202"]
    volumes: ["${program}:/oauth2-proxy:ro"]
    secrets: [users]
    deploy:
      placement: { constraints: [node.hostname==n1] }
  app:
    image: echo:1
    deploy:
      labels:
        io.swarmctl.http: app.test
        io.swarmctl.http.forward-auth: http://oauth:4180/oauth2/auth
        io.swarmctl.http.forward-auth.headers: X-Auth-Request-User,X-Auth-Request-Groups
        io.swarmctl.http.forward-auth.sign-in: /oauth2/sign_in?rd={url}
  weak:
    image: echo:1
    deploy:
      labels:
        traefik.http.routers.weak.rule: Host(\`weak.test\`)
        traefik.http.routers.weak.middlewares: weak
        traefik.http.middlewares.weak.basicauth.users: "bob:$$apr1$$abcdefgh$$M6iygawm05mFb0y4lNi270"
  lost:
    image: echo:1
    labels: { io.swarmctl.http: lost.test }
    deploy: { replicas: 0 }
secrets:
  users: { file: users }
`

t.setTimeout(1_800_000)
const lab = await namedLab(t, 'e2eauth', { managers: 1, workers: 1, images: 'https' })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const web = new Web(await Cluster.form(lab))
await web.set(`image=${PROXY_IMAGE}`, 'traefik-labels=on')
web.file('users', `${ANN}\n`)
await web.swarmctl('stack', 'deploy', '-d', '--resolve-image=never', '-c', web.file('stack.yml', STACK), 'shop')
await web.tasks('swarmctl_proxy', 2)
web.trust(await web.swarmctl('route', 'ca'))
const jar = web.file('cookies', '')
const label = (service: string, ...labels: readonly string[]) =>
  web.swarmctl('service', 'update', '-d', ...labels.map((one) => `--label-add=${one}`), service)
const why = (service: string, text: string) =>
  web.waitFor(`why ${service} says "${text}"`, async () => (await web.swarmctl('why', service)).includes(text))

t.test('the proxy asks a service that has no route, by its short name', async (t) => {
  const { location } = await web.until(302, 'https://app.test/a?b', [], n1)
  t.equal(location, '/oauth2/sign_in?rd=https%3A%2F%2Fapp.test%2Fa%3Fb')
  t.match(await web.swarmctl('why', 'shop_lost'), 'use deploy.labels')
})

t.test('a user signs in, and the task learns her name from oauth2-proxy alone', async (t) => {
  await label('shop_oauth', 'io.swarmctl.http=app.test/oauth2:4180,wiki.test/oauth2:4180')
  await web.until(200, 'https://app.test/oauth2/sign_in')
  const signIn = (password: string) =>
    web.ask('https://app.test/oauth2/sign_in', ['-c', jar, '-d', `username=ann&password=${password}&rd=/a`])
  t.equal((await signIn('shut')).status, 401)
  t.has(await signIn('open'), { status: 302, location: '/a' })
  for (const node of [n1, n2]) {
    const posing = ['X-Auth-Request-User', 'X_Auth_Request_User', 'X-Auth-Request-Groups'].map(
      (header) => `-H${header}: admin`,
    )
    const { headers } = await web.echo('https://app.test/a', ['-b', jar, ...posing], node)
    t.same(
      Object.entries(headers).filter(([header]) => /auth.request/.test(header)),
      [['x-auth-request-user', 'ann']],
    )
  }
})

t.test("Traefik's labels show the sign-in page in place of the refusal", async (t) => {
  const labels = {
    'routers.w.rule': 'Host(`wiki.test`)',
    'routers.w.tls': 'true',
    'routers.w.middlewares': 'errors,oauth',
    'middlewares.errors.errors.status': '401-403',
    'middlewares.errors.errors.service': 'oauth',
    'middlewares.errors.errors.query': '/oauth2/sign_in?rd={url}',
    'middlewares.oauth.forwardauth.address': 'https://wiki.test/oauth2/auth',
    'middlewares.oauth.forwardauth.trustForwardHeader': 'true',
  }
  await label('shop_oauth', 'traefik.http.services.oauth.loadbalancer.server.port=4180')
  await web.create('wiki', ...Object.entries(labels).map(([key, value]) => `--label=traefik.http.${key}=${value}`))
  t.match((await web.until(401, 'https://wiki.test')).body, /<form.*\/oauth2\/sign_in/)
  await web.ask('https://wiki.test/oauth2/sign_in', ['-b', jar, '-c', jar, '-d', 'username=ann&password=open'])
  t.equal((await web.echo('https://wiki.test', ['-b', jar])).name, 'wiki')
})

t.test('the worker checks MD5 passwords, also after its restart', async (t) => {
  await n2.restartSwarmd({})
  for (const node of [n1, n2]) {
    await web.until(200, 'https://weak.test', ['-u', 'bob:open'], node)
    t.equal((await web.ask('https://weak.test', ['-u', 'bob:shut'], node)).status, 401)
  }
})

t.test('without oauth2-proxy the route answers 503, and why says so', async (t) => {
  await web.swarmctl('service', 'scale', '-d', 'shop_oauth=0')
  await why('shop_app', 'no task of shop_oauth')
  await web.until(503, 'https://app.test', ['-b', jar])
  await web.swarmctl('service', 'rm', 'shop_oauth')
  await why('shop_app', 'no service has the name oauth')
  t.equal((await web.ask('https://app.test', ['-b', jar])).status, 503)
})
