// The requests that go through both proxies, and what the application answers.

import { gzipSync } from 'node:zlib'

export interface Exchange {
  /** default `shop.test`. `plain.test` has no TLS */
  readonly host?: string
  readonly method?: string
  readonly path?: string
  /** lines such as `Name: value` */
  readonly headers?: readonly string[]
  /** a list goes out in chunks, without a length */
  readonly body?: string | readonly string[]
  readonly trailer?: string
  /** The application's bytes. It sends each further part once the client has got something, and then hangs up. */
  readonly answer?: readonly string[]
  /** The application answers before it has read the body. */
  readonly isEarly?: boolean
  /** HTTP/2 cannot express this request, or the proxy answers its `Expect` by itself. */
  readonly onlyHttp1?: boolean
}

const TEXT = 'All work and no play. '.repeat(100)
const TYPE = 'Content-Type: text/plain'
const GZIP = 'Accept-Encoding: gzip'
const CHUNKED = 'Transfer-Encoding: chunked'
const UPGRADE = ['Connection: Upgrade', 'Upgrade: websocket']
const HANDSHAKE = [...UPGRADE, 'Sec-WebSocket-Version: 13', 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==']

const lines = (status: number, ...headers: readonly string[]): string =>
  [`HTTP/1.1 ${status} Reason`, ...headers, '', ''].join('\r\n')
const head = (status: number, ...headers: readonly string[]): string => lines(status, 'Connection: close', ...headers)
const whole = (status: number, body: string, ...headers: readonly string[]): readonly string[] => [
  head(status, `Content-Length: ${body.length}`, ...headers) + body,
]
const chunk = (text: string): string => `${text.length.toString(16)}\r\n${text}\r\n`
const answered = (...headers: readonly string[]): Exchange => ({ answer: whole(200, 'ok', TYPE, ...headers) })
const sent = (...headers: readonly string[]): Exchange => ({ headers })
const each = <T>(title: string, all: readonly T[], make: (one: T) => Exchange): Record<string, Exchange> =>
  Object.fromEntries(all.map((one) => [`${title} ${String(one)}`, make(one)]))

export const USUAL_ANSWER: readonly string[] = whole(200, 'ok', TYPE)

const TARGETS: Readonly<Record<string, Exchange>> = {
  ...each('method', ['GET', 'DELETE', 'OPTIONS', 'TRACE', 'PURGE', 'M-SEARCH'], (method) => ({ method })),
  ...each('method', ['POST', 'PUT', 'PATCH', 'PROPFIND'], (method) => ({ method, body: 'hello' })),
  'method HEAD': { method: 'HEAD', answer: [head(200, TYPE, 'Content-Length: 5000')] },
  'OPTIONS *': { method: 'OPTIONS', path: '*' },
  ...each(
    'path',
    ['/A/b/', '/a%2Fb', '/a%2fb%5c', '/a%20b+c', '/%25%3F%23', '/%C3%A4', '/a%00', '/a;b=1/c', '/a%3Bb'],
    (path) => ({ path }),
  ),
  ...each('path', ["/:@!$&'()*,=", '/a|b^[c]', '/a\\b', '/{env.HOME}', '/a%zz', '/.hidden/a..b/...'], (path) => ({
    path,
  })),
  ...each('untidy path', ['//a///b', '/a/./b/.', '/a/../b', '/../a', '/a/%2e%2e/b', '/%61%7E'], (path) => ({ path })),
  ...each(
    'query',
    ['?', '?b=2&a=1&b=&c', '?a=%zz&b=%2f+%20', '?a[]={env.HOME}', '?to=//a/../b?c', '?a=1;b=2'],
    (query) => ({ path: `/${query}` }),
  ),
  'long target': { path: `/${'a'.repeat(20_000)}` },
  'absolute target': { host: 'plain.test', path: 'http://plain.test/a?b', onlyHttp1: true },
  ...each(
    'host',
    ['plain.test', 'plain.test:8000', 'shop.test:443', 'shop.test:8443', 'SHOP.Test', 'shop.test.', 'shop.test.:443'],
    (host) => ({ host }),
  ),
}

const REQUESTS: Readonly<Record<string, Exchange>> = {
  'repeated headers': sent('X-A: 1', 'X-A: 2, 3', 'x-a: 1', 'Accept: a/b', 'Accept: c/d'),
  'odd headers': sent('X_Under_Score: 1', 'X.Dot: 2', 'X-Empty: ', 'X-Brace: {env.HOME}', 'X-Latin: \u00e4'),
  'large header': sent(`X-Large: ${'a'.repeat(60_000)}`),
  'usual headers': sent(
    'User-Agent: one/1',
    'Authorization: Bearer a',
    'Origin: https://a.test',
    'Cache-Control: no-cache',
  ),
  cookies: sent('Cookie: a=1; b="x y"', 'Cookie: c={"d":2}'),
  'Accept-Encoding': sent('Accept-Encoding: br;q=1, gzip;q=0.5'),
  'Via of the client': sent('Via: 1.1 cdn'),
  'forged headers': sent(
    ...['For', 'Host', 'Proto', 'Port', 'Prefix', 'Uri', 'Method', 'Server'].map(
      (name) => `X-Forwarded-${name}: forged`,
    ),
    'X-Real-Ip: forged',
    'X_Real_Ip: forged',
    'X_Forwarded_For: forged',
  ),
  'other forwarded headers': sent(
    'Forwarded: for=forged',
    'X-Forwarded-User: ann',
    'X_Forwarded_User: ann',
    'X.Real.Ip: forged',
  ),
  'TE trailers': sent('TE: trailers'),
  'hop-by-hop headers': {
    ...sent(
      'Connection: X-Hop, X-Real-Ip, X-Forwarded-For',
      'X-Hop: 1',
      'Keep-Alive: 5',
      'TE: gzip',
      'Proxy-Authorization: a',
      'Proxy-Connection: a',
    ),
    onlyHttp1: true,
  },
  'empty body': { method: 'POST', body: '' },
  'GET with a body': { body: 'hello' },
  'large body': { method: 'PUT', body: TEXT.repeat(200) },
  'chunked body': { method: 'POST', body: ['one', 'two'] },
  'request trailer': { method: 'POST', headers: ['Trailer: X-Sum'], body: ['one'], trailer: 'X-Sum: 1' },
  'Expect accepted': { method: 'PUT', headers: ['Expect: 100-continue'], body: 'hello' },
  'Expect refused': {
    method: 'PUT',
    headers: ['Expect: 100-continue'],
    body: 'hello',
    isEarly: true,
    onlyHttp1: true,
    answer: whole(403, 'no', TYPE),
  },
  WebSocket: {
    headers: [...HANDSHAKE, 'Sec-WebSocket-Protocol: a, b'],
    answer: [
      lines(101, ...UPGRADE, 'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=', 'Sec-WebSocket-Protocol: a'),
      'frame',
    ],
    onlyHttp1: true,
  },
  'WebSocket refused': { headers: HANDSHAKE, answer: whole(403, 'no', TYPE), onlyHttp1: true },
  'other upgrade': {
    headers: ['Connection: Upgrade', 'Upgrade: tcp'],
    answer: [lines(101, 'Connection: Upgrade', 'Upgrade: tcp'), 'bytes'],
    onlyHttp1: true,
  },
}

const ANSWERS: Readonly<Record<string, Exchange>> = {
  ...each('status', [201, 299, 401, 404, 418, 500, 502, 503], (status) => ({
    answer: whole(status, 'own page', TYPE),
  })),
  ...each('status', [204, 304], (status) => ({ answer: [head(status, 'ETag: "a"')] })),
  ...each('redirect to', ['/a/../b?c=%2f', 'http://240.0.0.1:8080/'], (to) => ({
    answer: whole(302, '', `Location: ${to}`),
  })),
  'own Server, Date and Via': answered('Server: app/1', 'Date: Mon, 01 Jan 2001 00:00:00 GMT', 'Via: 1.1 cache'),
  'own Alt-Svc': answered('Alt-Svc: clear'),
  'several cookies': answered(
    'Set-Cookie: a=1; Path=/; HttpOnly',
    'Set-Cookie: b=2; Expires=Mon, 01 Jan 2001 00:00:00 GMT',
  ),
  'odd answer headers': answered(
    'X-A: 1',
    'X-A: 2',
    'X_Under: 1',
    'X-Empty: ',
    'X-Brace: {env.HOME}',
    'X-Accel-Redirect: /a',
  ),
  'large answer header': answered(`X-Large: ${'a'.repeat(30_000)}`),
  'hop-by-hop answer': answered('Keep-Alive: timeout=5', 'Proxy-Authenticate: a', 'Upgrade: h2'),
  'no Content-Type': { answer: whole(200, '<html>a</html>') },
  'no Content-Type and nosniff': { answer: whole(200, '<html>a</html>', 'X-Content-Type-Options: nosniff') },
  'empty answer': { answer: whole(200, '') },
  'large answer': { headers: [GZIP], answer: whole(200, TEXT.repeat(200), TYPE) },
  'answer until the end': { answer: [`HTTP/1.0 200 OK\r\n${TYPE}\r\n\r\nold`] },
  'answer trailer': { answer: [`${head(200, TYPE, CHUNKED, 'Trailer: X-Sum')}${chunk('a')}0\r\nX-Sum: 1\r\n\r\n`] },
  'unannounced trailer': { answer: [`${head(200, TYPE, CHUNKED)}${chunk('a')}0\r\nX-Sum: 1\r\n\r\n`] },
  'early hints': { answer: [lines(103, 'Link: </a.css>; rel=preload'), ...USUAL_ANSWER] },
  'slow answer with a length': { answer: [head(200, TYPE, 'Content-Length: 6'), 'one', 'two'] },
  'slow chunks': { answer: [head(200, TYPE, CHUNKED), chunk('one'), `${chunk('two')}0\r\n\r\n`] },
  'event stream': {
    headers: [GZIP],
    answer: [head(200, 'Content-Type: text/event-stream', CHUNKED), chunk('data: 1\n\n'), '0\r\n\r\n'],
  },
  'dies before the answer': { answer: [] },
  'dies before the answer to a POST': { method: 'POST', body: 'hello', answer: [] },
  'dies in the header': { answer: ['HTTP/1.1 200 OK\r\nContent-Ty'] },
  'dies after the header': { answer: [head(200, TYPE, 'Content-Length: 6'), ''] },
  'dies in the body': { answer: [head(200, TYPE, 'Content-Length: 6'), 'one', ''] },
  'dies between chunks': { answer: [head(200, TYPE, CHUNKED), chunk('one'), ''] },
  'speaks no HTTP': { answer: ['SSH-2.0-a\r\n\r\n'] },
}

const CACHED: Readonly<Record<string, Exchange>> = {
  text: { headers: [GZIP], answer: whole(200, TEXT, TYPE, 'ETag: "a"', 'Accept-Ranges: bytes') },
  'text for a plain client': { answer: whole(200, TEXT, TYPE, 'ETag: W/"a"') },
  'short text': { headers: [GZIP] },
  image: { headers: [GZIP], answer: whole(200, TEXT, 'Content-Type: image/png') },
  'compressed text': {
    headers: [GZIP],
    answer: whole(200, gzipSync(TEXT).toString('latin1'), TYPE, 'Content-Encoding: gzip', 'ETag: "a-gzip"'),
  },
  HEAD: { method: 'HEAD', headers: [GZIP], answer: [head(200, TYPE, 'Content-Length: 5000')] },
  Range: {
    headers: [GZIP, 'Range: bytes=0-2199', 'If-Range: "a"'],
    answer: whole(206, TEXT, TYPE, 'Content-Range: bytes 0-2199/9000'),
  },
  'If-None-Match': { headers: [GZIP, 'If-None-Match: "a-gzip"'], answer: [head(304, 'ETag: "a-gzip"')] },
  'If-Match': { method: 'PUT', headers: [GZIP, 'If-Match: "a"'], body: 'hello' },
}

const MIDDLEWARES: Readonly<Record<string, Exchange>> = {
  ...Object.fromEntries(
    Object.entries(CACHED).map(([name, one]) => [`compress ${name}`, { ...one, host: 'zip.test' }]),
  ),
  ...each(
    'prefix',
    ['/api', '/api/', '/api?a', '/api/a%2Fb', '/api2/a', '//api/a', '/./api/a', '/%61pi/a', '/api%2Fa', '/add/a%2Fb?c'],
    (path) => ({ host: 'paths.test', path }),
  ),
  ...each('prefix and dots', ['/a/../api/b', '/api../a'], (path) => ({ host: 'paths.test', path })),
  'prefix in capitals': { host: 'paths.test', path: '/API/a' },
  'no route': { host: 'paths.test', path: '/other' },
  'redirect by regex': { host: 'r.test', path: '/a%2Fb?c={env.HOME}' },
  'redirect by two matches': { host: 'moved.test', path: '/old/a/old?b' },
  'redirect of a POST': { host: 'r.test', method: 'POST', body: '' },
  'redirect to the same URL': { host: 'www.r.test', path: '/a%2Fb?c' },
  'HTTPS route on port 80': { host: 'shop.test:80' },
  'no password': { host: 'auth.test' },
  password: { host: 'auth.test', headers: [`Authorization: Basic ${btoa('ann:open')}`] },
  'foreign address': { host: 'allow.test', headers: ['X-Forwarded-For: 192.0.2.1'] },
  'body over the limit': { host: 'limit.test', method: 'POST', body: 'more than ten bytes' },
  sticky: { host: 'sticky.test', ...answered('Set-Cookie: own=1') },
}

export const EXCHANGES: Readonly<Record<string, Exchange>> = {
  ...TARGETS,
  ...REQUESTS,
  ...ANSWERS,
  ...CACHED,
  ...MIDDLEWARES,
}
