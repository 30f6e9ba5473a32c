// Pebble, the ACME server for tests, on loopback, with a name server for DNS challenges. Needs enterOwnNetwork.
// Needs: pebble, openssl, curl

import { execFileSync, spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import type { Test } from 'tap'
import { findServer } from '../../lab/image-sources.ts'
import { run } from '../../lab/run.ts'

export interface Pebble {
  readonly directory: string
  readonly hasRenewalInfo: boolean
  /** what it has printed so far */
  readonly log: () => string
  /** Posts to its management API. */
  readonly manage: (path: string, body: object) => Promise<string>
}

export interface Pebbles {
  /** the certificate of the servers themselves */
  readonly trustPem: string
  readonly dnsHook: string
  /** @param config more of Pebble's configuration */
  readonly start: (config?: object) => Promise<Pebble>
}

const [CERTIFICATE, KEY, HOOK] = ['/run/acme.pem', '/run/acme.key', '/run/dns-hook']
const ENV = { PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0', PEBBLE_WFE_NONCEREJECT: '0' }

export function pebbles(t: Test, program: string = findServer('pebble')): Pebbles {
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', KEY]
  const names = ['-subj', '/CN=acme', '-addext', 'subjectAltName=IP:127.0.0.1']
  execFileSync('openssl', ['req', '-x509', ...key, ...names, '-out', CERTIFICATE], { stdio: 'ignore' })
  const hook = String.raw`#!/bin/sh
[ "$1" = present ] && path=set-txt || path=clear-txt
curl -sf --noproxy '*' -d "{\"host\":\"$2\",\"value\":\"$3\"}" http://127.0.0.1:8055/$path
`
  writeFileSync(HOOK, hook, { mode: 0o755 })
  const serve = (file: string, args: readonly string[]): (() => string) => {
    const child = spawn(file, args, { env: ENV, stdio: ['ignore', 'pipe', 'ignore'] })
    t.teardown(() => child.kill())
    let log = ''
    child.stdout.on('data', (chunk: Buffer) => {
      log += chunk.toString()
    })
    return () => log
  }
  serve(`${program}-challtestsrv`, ['-http01=', '-https01=', '-tlsalpn01='])
  let port = 14_000
  return {
    trustPem: readFileSync(CERTIFICATE, 'utf8'),
    dnsHook: HOOK,
    start: async (config) => {
      const [listenAddress, managementListenAddress] = [`127.0.0.1:${port++}`, `127.0.0.1:${port++}`]
      const pebble = { listenAddress, managementListenAddress, certificate: CERTIFICATE, privateKey: KEY, ...config }
      writeFileSync(`/run/pebble-${port}.json`, JSON.stringify({ pebble }))
      const log = serve(program, ['-config', `/run/pebble-${port}.json`, '-dnsserver', '127.0.0.1:8053'])
      const directory = `https://${listenAddress}/dir`
      while (!log().includes('ACME directory available')) await setTimeout(50)
      return {
        directory,
        hasRenewalInfo: (await curl('--retry', '9', '--retry-connrefused', directory)).includes('renewalInfo'),
        log,
        manage: (path, body) => curl('-d', JSON.stringify(body), `https://${managementListenAddress}${path}`),
      }
    },
  }
}

async function curl(...args: readonly string[]): Promise<string> {
  return (await run(['curl', '-s', '--noproxy', '*', '--cacert', CERTIFICATE, ...args])).stdout
}
