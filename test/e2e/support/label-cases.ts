// Traefik's labels, and requests that show what they do.

import type { Labels } from '../../../src/api/spec.ts'
import { ANN } from '../../support/htpasswd.ts'
import type { Asked } from '../../support/real-proxy.ts'
import type { Application } from '../../support/recording-tasks.ts'

export interface LabelCase {
  readonly labels: Labels
  /** A path counts from https://NAME.test. */
  readonly requests: readonly (readonly [string, Asked?])[]
  readonly application?: Application
}

/** All have the password "open": `openssl passwd -apr1`, `openssl passwd -1`, `htpasswd -s`. */
const WEAK_USERS =
  'bob:$apr1$abcdefgh$M6iygawm05mFb0y4lNi270,cy:$1$xy$yNBVSrppYQMfF7TaRgu0I0,di:{SHA}X8fji//gDKRq3YkUVGSi6vdZ1cI='

export const login = (credentials: string, more: object = {}): Asked => ({
  headers: { authorization: `Basic ${btoa(credentials)}`, ...more },
})

const below = (prefix: string, labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).map(([name, value]) => [`traefik.http.${prefix}.${name}`, value]))

/** A router for NAME.test on both ports, with these middlewares in order. */
export function routed(name: string, ...middlewares: readonly Labels[]): Labels {
  const names = middlewares.map((_, at) => `${name}${at}`)
  const router = { rule: `Host(\`${name}.test\`)`, ...(names.length > 0 && { middlewares: names.join() }) }
  return Object.assign(
    below(`routers.${name}`, { ...router, entrypoints: 'websecure', tls: 'true' }),
    below(`routers.${name}-plain`, { ...router, entrypoints: 'web' }),
    ...middlewares.map((fields, at) => below(`middlewares.${names[at]}`, fields)),
  )
}

/** A router on port 80 whose requests reach the task below /NAME. */
function marked(name: string, rule: string, more: Labels = {}): Labels {
  return {
    ...below(`routers.${name}`, { rule, entrypoints: 'web', middlewares: name, ...more }),
    ...below(`middlewares.${name}`, { 'addprefix.prefix': `/${name}` }),
  }
}

/** Lets in the cookie `session=good`, and answers with the status that any other cookie names. */
export const authServer: Application = ({ headers: { cookie } }, response) => {
  if (cookie === 'session=good') {
    response.setHeader('set-cookie', ['fresh=1; Path=/', 'other=2'])
    response.writeHead(202, { 'remote-user': 'ann {env.HOME}', 'x-not-copied': 'yes' }).end('hidden')
  } else response.writeHead(Number(cookie ?? 401), { location: '/login', 'set-cookie': 'state=1' }).end('who?')
}

const opinionated: Application = (request, response, received) => {
  response.setHeaders(new Map(Object.entries({ 'x-frame-options': 'task', 'x-powered-by': 'task', vary: 'Cookie' })))
  response.statusCode = Number(/\d{3}/.exec(received.url)?.[0] ?? 200)
  if (received.url === '/crash') request.socket.destroy()
  else response.end('from the task')
}

const good = { cookie: 'session=good' }
const origin = { origin: 'https://app.test' }
const preflight = (headers: object): Asked => ({
  method: 'OPTIONS',
  headers: { 'access-control-request-method': 'PUT', ...headers },
})
const paths = (...all: readonly string[]): LabelCase['requests'] => all.map((path) => [path])

export const LABEL_CASES: Readonly<Record<string, LabelCase>> = {
  user: {
    labels: routed('user', {
      'basicauth.users': ANN,
      'basicauth.headerField': 'X-WebAuth-User',
      'basicauth.realm': 'Our {shop}',
    }),
    requests: [['/'], ['/', login('ann:shut')], ['/', login('ann:open', { 'x-webauth-user': 'admin' })]],
  },
  weak: {
    labels: routed('weak', {
      'basicauth.users': WEAK_USERS,
      'basicauth.headerfield': 'X-User',
      'basicauth.removeheader': 'true',
    }),
    requests: [
      ['/'],
      ...['bob:open', 'cy:open', 'di:open', 'bob:shut', 'di:', 'eve:open'].map((one) => ['/?a', login(one)] as const),
      ['/', { ...login('bob:open', { users: 'x', 'x-user': 'admin' }), method: 'POST', body: 'kept' }],
    ],
  },
  mixed: {
    labels: routed('mixed', { 'basicauth.users': `${ANN}, ${WEAK_USERS}`, 'basicauth.headerfield': 'X-User' }),
    requests: ['ann:open', 'bob:open', 'ann:shut'].map((one) => ['/', login(one)]),
  },
  allow: {
    labels: routed('allow', { 'ipallowlist.sourcerange': '127.0.0.9', 'ipallowlist.rejectstatuscode': '404' }),
    requests: [['/'], ['/', { from: '127.0.0.9' }]],
  },
  auth: {
    labels: {
      ...below('services.auth.loadbalancer', { 'server.port': '8080' }),
      ...routed('auth'),
      ...below('middlewares.sso.forwardauth', {
        address: 'http://auth:8080/verify?rd=https://auth.test/',
        trustForwardHeader: 'true',
        maxResponseBodySize: '8192',
        authResponseHeaders: 'Remote-User, Remote-Groups',
      }),
    },
    requests: [],
    application: authServer,
  },
  guarded: {
    labels: routed('guarded', { 'chain.middlewares': 'sso@docker' }),
    requests: [
      ['/a%2Fb?c=d', { headers: { 'x-forwarded-uri': '/public', 'x-forwarded-host': 'open.test' } }],
      ['/', { headers: { cookie: '302' } }],
      ['/', { headers: { cookie: '500' } }],
      [
        '/a?b',
        { method: 'POST', body: 'kept', headers: { ...good, 'remote-user': 'admin', 'remote-groups': 'admins' } },
      ],
    ],
  },
  options: {
    labels: routed('options', {
      'forwardauth.address': 'http://auth:8080',
      'forwardauth.authrequestheaders': 'Cookie',
      'forwardauth.addauthcookiestoresponse': 'fresh',
      'forwardauth.preservelocationheader': 'true',
      'forwardauth.authsigninurl': 'https://auth.test/start',
    }),
    requests: [
      ['/?a', { headers: { ...good, 'x-private': '1' } }],
      ['/', { headers: { cookie: '302' } }],
      ['/', { headers: { cookie: '401' } }],
    ],
  },
  pages: {
    labels: { ...below('services.pages.loadbalancer', { 'server.port': '8080' }), ...routed('pages') },
    requests: [],
    application: opinionated,
  },
  errors: {
    labels: routed('errors', {
      'errors.status': '404,500-599',
      'errors.service': 'pages',
      'errors.query': '/p?s={status}',
    }),
    requests: [...paths('/', '/403', '/404?a', '/503'), ['/crash', { method: 'POST' }]],
    application: (request, response, received) =>
      received.url === '/404?a'
        ? void response.writeHead(404, { 'x-task': '1', 'content-length': 2 }).end('no')
        : opinionated(request, response, received),
  },
  signin: {
    labels: routed(
      'signin',
      {
        'errors.status': '401-403',
        'errors.service': 'auth',
        'errors.query': '/oauth2/sign_in?rd={url}',
        'errors.statusrewrites.401': '302',
      },
      { 'forwardauth.address': 'http://auth:8080/oauth2/auth' },
    ),
    requests: [['/a?b=c&d'], ['/', { headers: good }]],
  },
  secure: {
    labels: routed('secure', {
      'headers.stsSeconds': '60',
      'headers.stsIncludeSubdomains': 'true',
      'headers.stsPreload': 'true',
      'headers.frameDeny': 'true',
      'headers.contentTypeNosniff': 'true',
      'headers.browserXssFilter': 'true',
      'headers.contentSecurityPolicy': "default-src 'self'",
      'headers.contentSecurityPolicyReportOnly': 'img-src *',
      'headers.referrerPolicy': 'same-origin',
      'headers.permissionsPolicy': 'camera=()',
      'headers.publicKey': 'pin',
    }),
    requests: paths('/', '/404', 'http://secure.test/'),
    application: opinionated,
  },
  custom: {
    labels: routed('custom', {
      'headers.customRequestHeaders.X-Forwarded-Proto': 'https',
      'headers.customRequestHeaders.X-Real-Ip': '192.0.2.1',
      'headers.customRequestHeaders.Host': 'inner.test',
      'headers.customRequestHeaders.X-Text': '{env.HOME} \\{a\\} $1',
      'headers.customRequestHeaders.X-Gone': '',
      'headers.customResponseHeaders.X-Powered-By': '',
      'headers.customResponseHeaders.X-Text': '{"a":{"b":"{file./etc/hostname}"}}',
      'headers.customFrameOptionsValue': 'SAMEORIGIN',
      'headers.frameDeny': 'true',
      'headers.customBrowserXSSValue': '0',
      'headers.stsSeconds': '60',
      'headers.forceSTSHeader': 'true',
    }),
    requests: [['http://custom.test/', { headers: { 'x-gone': '1', 'x-text': 'mine' } }]],
    application: opinionated,
  },
  refusal: {
    labels: routed(
      'refusal',
      { 'headers.stsseconds': '0', 'headers.customresponseheaders.x-a': 'b' },
      { 'basicauth.users': ANN },
    ),
    requests: [['/'], ['/', login('ann:open')]],
  },
  hosts: {
    labels: routed('hosts', { 'headers.allowedhosts': 'hosts.test:80' }),
    requests: paths('http://hosts.test/', 'http://hosts.test:80/'),
  },
  cors: {
    labels: routed('cors', {
      'headers.accessControlAllowOriginList': 'https://app.test',
      'headers.accessControlAllowOriginListRegex': '^https://[a-z]+\\.app\\.test$',
      'headers.accessControlAllowMethods': 'GET, PUT',
      'headers.accessControlAllowHeaders': 'X-A,X-B',
      'headers.accessControlExposeHeaders': 'X-C',
      'headers.accessControlAllowCredentials': 'true',
      'headers.accessControlMaxAge': '100',
      'headers.addVaryHeader': 'true',
    }),
    requests: [
      ['/'],
      ...['https://app.test', 'https://a.app.test', 'https://app.test.evil'].flatMap((one) => [
        ['/', { headers: { origin: one } }] as const,
        ['/', preflight({ origin: one })] as const,
      ]),
      ['/', { method: 'OPTIONS', headers: origin }],
    ],
    application: opinionated,
  },
  open: {
    labels: routed('open', { 'headers.accesscontrolalloworiginlist': '*' }),
    requests: [['/'], ['/', preflight(origin)]],
  },
  replace: { labels: routed('replace', { 'replacepath.path': '/b' }), requests: paths('/', '/a%2Fc?d') },
  regex: {
    labels: routed('regex', {
      'replacepathregex.regex': '(?i)^/v[0-9]{1,2}/?(.*)',
      'replacepathregex.replacement': `/\${1}x`,
    }),
    requests: paths('/V1/a%2Fb?c', '/v12', '/other'),
  },
  strip: {
    labels: routed('strip', { 'stripprefixregex.regex': '^/a/[0-9]+/,/b' }),
    requests: paths('/a/12/c%2Fd?e', '/b', '/bc', '/c/b'),
  },
  redirect: {
    labels: routed('redirect', {
      'redirectregex.regex': '^http[s]?:\\/\\/([^/]+)/(\\d{2})$',
      'redirectregex.replacement': 'https://$1/n/$2',
    }),
    requests: [['/12', { method: 'POST' }], ['/123']],
  },
  cookie: {
    labels: {
      ...routed('cookie'),
      ...below('services.cookie.loadbalancer', {
        passhostheader: 'false',
        'sticky.cookie.name': 'lb',
        'sticky.cookie.httponly': 'true',
        'sticky.cookie.samesite': 'lax',
        'sticky.cookie.maxage': '60',
        'sticky.cookie.path': '/a',
      }),
    },
    requests: paths('/'),
  },
  rules: {
    labels: {
      ...marked('rest', 'Host(`rules.test`)'),
      ...marked('method', 'Host(`rules.test`) && (Method(`put`) || Method(`DELETE`))'),
      ...marked('header', 'Host(`rules.test`) && Header(`X-A`, `b*`) && HeaderRegexp(`X-C`, `^\\d+$`)'),
      ...marked('query', 'Host(`rules.test`) && Query(`a`, `b`)'),
      ...marked('client', 'Host(`rules.test`) && ClientIP(`127.0.0.8/30`)'),
      ...marked('path', 'Host(`rules.test`) && PathRegexp(`\\.(png|jpg)$`)'),
      ...marked('not', 'Host(`rules.test`) && PathPrefix(`/n`) && !(Path(`/n/a`) || Method(`POST`))'),
      ...marked('wild', 'HostRegexp(`^[a-c]+\\.rules\\.test$`)'),
      ...marked('deep', 'HostRegexp(`^.+\\.deep\\.test$`) && !Host(`no.deep.test`)'),
      ...marked('names', 'HostRegexp(`^(www\\.)?names\\.(test|example)$`)'),
    },
    requests: [
      ...[
        { method: 'PUT' },
        { headers: { 'x-a': 'b*', 'x-c': '1' } },
        { headers: { 'x-a': 'bb', 'x-c': '1' } },
        { headers: { 'x-a': 'b*' } },
        { from: '127.0.0.9' },
      ].map((asked) => ['http://rules.test/', asked] as const),
      ...paths(...['/?a=c&a=b', '/?a=c', '/a.png', '/n/a', '/n/b'].map((path) => `http://rules.test${path}`)),
      ['http://rules.test/n/b', { method: 'POST' }],
      ...paths(
        ...['AB.rules', 'd.rules', 'a.b.rules', 'a.deep', 'a.b.deep', 'no.deep', 'www.names', 'names', 'x.names'].map(
          (host) => `http://${host}.test/`,
        ),
      ),
    ],
  },
  wide: {
    labels: {
      ...marked('narrow', 'Host(`a.wide.test`)'),
      ...below('routers.wide', {
        rule: 'HostRegexp(`^.+\\.wide\\.test$`) && PathPrefix(`/admin`)',
        entrypoints: 'web',
        middlewares: 'user0',
      }),
    },
    requests: paths('http://a.wide.test/', 'http://a.wide.test/admin', 'http://b.wide.test/admin'),
  },
}
