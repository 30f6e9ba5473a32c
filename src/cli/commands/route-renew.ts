// `swarmctl route renew` replaces the certificate of a host now, and waits for the result of the first attempt.

import type { CertificateJson, RouteJson } from '../../api/http/route-json.ts'
import { poll } from '../../lib/async/poll.ts'
import { NO_PROGRESS_MS, noProgressText } from '../../lib/time/no-progress.ts'
import type { Command, Context } from '../command.ts'
import { RetryingReader } from '../docker/retrying-reader.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'

const POLL_MS = 500

async function run(context: Context, _flags: Flags, [operand = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  const query = { host: operand.replace(/^https:\/\/([^/]*).*/i, '$1') }
  const { Host } = await client.json<{ Host: string }>('POST', '/swarmd/routes/renew', { query })
  const { Issuer, Expires } = await renewed(context, Host)
  context.stdout.write(`${Host} has a new certificate (${Issuer}), valid until ${Expires}\n`)
}

async function renewed(context: Context, host: string): Promise<CertificateJson> {
  const { clock } = context
  const client = await context.client()
  const reader = new RetryingReader(clock)
  const interrupted = context.interrupted()
  const told = new Set<string>()
  const renewed = await poll(clock, { everyMs: POLL_MS, withinMs: NO_PROGRESS_MS, signal: interrupted }, async () => {
    const routes = await reader.read(() => client.json<RouteJson[]>('GET', '/swarmd/routes'))
    if (!routes) return undefined
    const { Certificate, Problems = [] } = routes.find((route) => route.Host === host && route.Certificate) ?? {}
    if (!Certificate) throw new CliError(`the route of ${host} was removed`)
    if (!Certificate.Due) return Certificate
    const { Failures, Issuer, Expires } = Certificate
    if (Failures > 0)
      throw new CliError([...Problems, `the old certificate (${Issuer}) stays, valid until ${Expires}`].join('\n'))
    for (const problem of Problems) if (!told.has(problem)) context.stderr.write(`${problem}\n`)
    for (const problem of Problems) told.add(problem)
    return undefined
  })
  if (renewed) return renewed
  if (interrupted.aborted) throw new CliError('the renewal continues in the background')
  throw new CliError(`${noProgressText(NO_PROGRESS_MS)}: the renewal continues in the background`)
}

export const routeRenewCommand: Command = {
  name: 'renew',
  usage: 'HOST',
  summary: 'Replace the certificate of a host now',
  examples: '  swarmctl route renew shop.example.com',
  flags: [],
  operands: { min: 1, max: 1 },
  run,
}
