// `swarmctl route` shows the HTTP routes of services. Labels create and change them.

import { domainToASCII } from 'node:url'
import type { RouteJson } from '../../api/http/route-json.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag, inspectFormatFlag, quietFlag } from '../line/flags.ts'
import { inspect } from '../output/inspect.ts'
import { renderListing, row } from '../output/listing.ts'
import { bool, int, pointer, string, strings, struct } from '../output/shapes/shape.ts'
import { routeImportCommand } from './route-import.ts'
import { routeLogsCommand } from './route-logs.ts'
import { routeRenewCommand } from './route-renew.ts'

const SHAPE = struct('route.Route', {
  URL: string,
  Host: string,
  Service: string,
  ServiceID: string,
  Port: int,
  Options: strings,
  Tasks: int,
  'Certificate?': pointer(
    struct('route.Certificate', { Issuer: string, Expires: string, 'Renews?': string, 'Due?': bool, Failures: int }),
  ),
  Problems: strings,
})

async function allRoutes(context: Context): Promise<readonly RouteJson[]> {
  const routes = await (await context.client()).json<RouteJson[]>('GET', '/swarmd/routes')
  return routes.sort((a, b) => compareNatural(a.Host, b.Host) || compareNatural(a.URL, b.URL))
}

async function list(context: Context, flags: Flags): Promise<void> {
  const rows = (await allRoutes(context)).map(({ URL, Service, Port, Tasks, Options, Certificate, Problems }) =>
    row('*route.routeContext', {
      URL,
      Service,
      Port: String(Port),
      Tasks: String(Tasks),
      Options: Options.join(' '),
      Issuer: Certificate?.Issuer.replace(/^https:\/\/([^/]+).*/, '$1') ?? '',
      Expires: Certificate?.Expires.split('T')[0] ?? '',
      Problem: Problems[0] ?? '',
    }),
  )
  const columns = ['URL', 'Service', 'Port', 'Tasks', 'Issuer', 'Expires', 'Problem']
  context.stdout.write(
    renderListing({
      format: flags.text('format') || (flags.on('quiet') ? '{{.URL}}' : ''),
      quiet: false,
      table: columns.map((name) => `{{.${name}}}`).join('\t'),
      headers: Object.fromEntries([...columns, 'Options'].map((name) => [name, name.toUpperCase()])),
      rows,
    }),
  )
}

async function inspectRoutes(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const routes = await allRoutes(context)
  const found = operands.map((name) => {
    const [url, host] = [name.toLowerCase().replace(/\/$/, ''), !name.includes('/') && domainToASCII(name)]
    return routes.filter(
      ({ URL, Host, Service }) =>
        Service === name || (host && Host === host) || [url, `https://${url}`].includes(URL.toLowerCase()),
    )
  })
  const refs = found.flat().map((route) => JSON.stringify(route))
  await inspect(context, {
    refs,
    format: flags.text('format'),
    shape: SHAPE,
    layout: 'daemon',
    fetch: async (json) => json,
  })
  const missing = operands.filter((_, at) => found[at]!.length === 0)
  if (missing.length > 0) throw new CliError(missing.map((name) => `no such route: ${name}`).join('\n'))
}

async function printRoot(context: Context): Promise<void> {
  const root = await (await context.client()).json<{ Certificate: string }>('GET', '/swarmd/routes/ca')
  context.stdout.write(root.Certificate)
}

export const routeCommands: readonly Command[] = [
  {
    name: 'ca',
    usage: '',
    summary: 'Display the root of the web certificates that the cluster signs',
    examples: '  swarmctl route ca > swarmctl.crt',
    flags: [],
    operands: { min: 0, max: 0 },
    run: printRoot,
  },
  routeImportCommand,
  {
    name: 'inspect',
    usage: '[OPTIONS] URL|HOST|SERVICE [URL|HOST|SERVICE...]',
    summary: 'Display detailed information on one or more routes',
    examples: `  swarmctl route inspect --format '{{.Certificate.Expires}}' shop.example.com`,
    flags: [inspectFormatFlag],
    operands: { min: 1, max: undefined },
    run: inspectRoutes,
  },
  routeLogsCommand,
  {
    name: 'ls',
    aliases: ['list'],
    usage: '[OPTIONS]',
    summary: 'List routes',
    examples: `  swarmctl route ls --format '{{.URL}} {{.Options}}'`,
    flags: [formatFlag, quietFlag('Only display URLs')],
    operands: { min: 0, max: 0 },
    run: list,
  },
  routeRenewCommand,
]
