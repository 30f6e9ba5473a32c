// Pebble, the ACME server for tests, on the lab's client. Its name server resolves every name to one node.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { findServer } from '../../../lab/image-sources.ts'
import type { Lab } from '../../../lab/lab.ts'
import { must } from '../../../lab/run.ts'
import type { Web } from '../../e2e/support/web.ts'

export type AcmeMode = 'up' | 'down' | 'silent' | 'refusing' | 'limiting' | 'no-finalize'

export interface AcmeServer {
  readonly directory: string
  /** the certificate of the server itself */
  readonly trustFile: string
  /** the root of the certificates that it issues */
  readonly rootPem: string
  readonly intermediatePem: string
  readonly dnsHook: string
  be(mode: AcmeMode): void
  /** wall times of the requests whose path begins like this */
  requests(path: string): readonly number[]
  /** Lets a name resolve to the client, where no web server listens. */
  misdirect(host: string): Promise<unknown>
  stop(): void
}

/** @param nameServer another one for Pebble to ask, with its port */
export async function startAcmeServer(
  lab: Lab,
  web: Web,
  nodeAddress: string,
  lifeSeconds: number,
  nameServer = '127.0.0.1:8053',
): Promise<AcmeServer> {
  const address = lab.clientAddress
  const [certificate, privateKey, log] = [web.file('acme.pem', ''), web.file('acme.key', ''), web.file('requests', '')]
  const names = ['-subj', '/CN=acme', '-addext', `subjectAltName=IP:${address}`]
  await must([
    'openssl',
    'req',
    '-x509',
    '-newkey',
    'rsa:2048',
    '-nodes',
    ...names,
    '-out',
    certificate,
    '-keyout',
    privateKey,
  ])
  const be = (mode: AcmeMode): void => void web.file('mode', mode)
  be('up')
  const pebble = {
    listenAddress: '127.0.0.1:14001',
    managementListenAddress: `${address}:15000`,
    certificate,
    privateKey,
    httpPort: 80,
    certificateValidityPeriod: lifeSeconds,
  }
  const program = findServer('pebble')
  const env = { PATH: process.env.PATH, PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0', PEBBLE_WFE_NONCEREJECT: '0' }
  const children = [
    [`${program}-challtestsrv`, `-defaultIPv4=${nodeAddress}`, '-defaultIPv6=', '-http01=', '-https01=', '-tlsalpn01='],
    [program, '-config', web.file('pebble.json', JSON.stringify({ pebble })), '-dnsserver', nameServer],
    [process.execPath, join(import.meta.dirname, 'acme-front.js'), dirname(log), '14000', '14001'],
  ].map((argv) => {
    const [command = '', ...args] = lab.clientArgv(argv)
    return spawn(command, args, { env, stdio: ['ignore', 'ignore', 'inherit'] })
  })
  const get = (url: string) =>
    web.waitFor(
      url,
      async () => (await lab.client(['curl', '-sf', '--noproxy', '*', '--cacert', certificate, url])).stdout,
    )
  const directory = `https://${address}:14000/dir`
  await get(directory)
  const hook = String.raw`#!/bin/sh
[ "$1" = present ] && path=set-txt || path=clear-txt
curl -sf --noproxy '*' -d "{\"host\":\"$2\",\"value\":\"$3\"}" http://${address}:8055/$path
`
  return {
    directory,
    trustFile: certificate,
    rootPem: await get(`https://${address}:15000/roots/0`),
    intermediatePem: await get(`https://${address}:15000/intermediates/0`),
    dnsHook: web.file('dns-hook', hook),
    be,
    requests: (path) =>
      readFileSync(log, 'utf8')
        .split('\n')
        .flatMap((line) => (line.includes(` ${path}`) ? [Number.parseInt(line, 10)] : [])),
    misdirect: (host) =>
      lab.client([
        'curl',
        '-sf',
        '--noproxy',
        '*',
        '-d',
        JSON.stringify({ host, addresses: [address] }),
        `http://${address}:8055/add-a`,
      ]),
    stop: () => {
      for (const child of children) child.kill()
    },
  }
}
