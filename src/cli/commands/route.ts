// `swarmctl route` shows the HTTP routes of services. Labels create and change them.

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { domainToASCII } from 'node:url'
import { type AccessEntry, type AccessLogLine, statusRangesOf } from '../../api/http/access-log.ts'
import type { RouteJson } from '../../api/http/route-json.ts'
import { labelRoutes } from '../../api/http/route-labels.ts'
import { routeFeatures, routeUrl } from '../../api/routes/route.ts'
import { wordOf } from '../../api/routes/route-values.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { escapeUnits, printable } from '../../lib/text/escape-units.ts'
import { guardGaps, type NamedRoute } from '../../traefik/guard-gaps.ts'
import { hiddenServices } from '../../traefik/hidden-services.ts'
import { misplacedLabels, portMistakes, unreadLabels } from '../../traefik/label-mistakes.ts'
import { traefikFrontAdvice } from '../../traefik/traefik-front.ts'
import { traefikRoutes } from '../../traefik/traefik-labels.ts'
import { sharedMiddlewares } from '../../traefik/traefik-middlewares.ts'
import type { Command, Context } from '../command.ts'
import { convertService } from '../compose/convert-service.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag, inspectFormatFlag, parsed, quietFlag, switchType, textType } from '../line/flags.ts'
import { inspect } from '../output/inspect.ts'
import { printListing, row } from '../output/listing.ts'
import { bool, int, pointer, string, strings, struct } from '../output/shapes/shape.ts'
import { routeRenewCommand } from './route-renew.ts'
import { sinceSeconds } from './service/logs.ts'
import { tailFlag } from './service/logs-flags.ts'
import { composeFlags, readCompose } from './stack/compose-input.ts'

const SHAPE = struct('route.Route', {
  URL: string,
  Host: string,
  Service: string,
  ServiceID: string,
  Port: int,
  Options: strings,
  Tasks: int,
  'External?': string,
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
  const routes = await allRoutes(context)
  const rows = routes.map(({ URL, Service, Port, Tasks, External = '', Options, Certificate, Problems }) =>
    row(
      '*route.routeContext',
      {
        URL,
        Service,
        Port: String(Port),
        Tasks: String(Tasks),
        ...(External && { External }),
        Options: Options.join(' '),
        Issuer: Certificate?.Issuer.replace(/^https:\/\/([^/]+).*/, '$1') ?? '',
        Expires: Certificate?.Expires.split('T')[0] ?? '',
        Problem: Problems[0] ?? '',
      },
      // A template can name the field in every row, though JSON leaves an empty one out.
      { External },
    ),
  )
  const outside = routes.some(({ External }) => External) ? ['External'] : []
  const columns = ['URL', 'Service', 'Port', 'Tasks', ...outside, 'Issuer', 'Expires', 'Problem']
  printListing(context, {
    format: flags.text('format') || (flags.on('quiet') ? '{{.URL}}' : ''),
    table: columns.map((name) => `{{.${name}}}`).join('\t'),
    headers: Object.fromEntries([...columns, 'External', 'Options'].map((name) => [name, name.toUpperCase()])),
    rows,
  })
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

/**
 * `swarmctl route logs` prints the requests that the proxies have served. Most of each line comes from untrusted clients, so it must not be
 * able to control the terminal or fake another field.
 */
async function printLogs(context: Context, flags: Flags, [of = '']: readonly string[]): Promise<void> {
  const follow = flags.on('follow')
  const query = {
    of: of.replace(/^https?:\/\/([^/]*).*/i, '$1'),
    status: flags.list('status').join(),
    since: sinceSeconds(flags.text('since'), context.clock.wallMs()),
    tail: flags.maybe('tail'),
    follow,
  }
  const options = { query, ...(follow && { signal: context.interrupted(), lasts: 'endless' as const }) }
  const body = await (await context.client()).stream('GET', '/swarmd/routes/logs', options)
  const format = flags.text('format').toLowerCase() === 'json' ? JSON.stringify : textLine
  context.endWithReader(0)
  let isWhole = true
  try {
    for await (const text of createInterface({ input: body })) {
      const line = JSON.parse(text) as AccessLogLine
      if ('Problem' in line) {
        isWhole = false
        context.stderr.write(`${printable(line.Problem)}\n`)
      } else if (!context.stdout.write(`${printable(format(line))}\n`)) await once(context.stdout, 'drain')
    }
  } catch (error) {
    if (follow && context.interrupted().aborted) return
    throw error
  }
  if (!isWhole) throw new CliError('the log is incomplete')
}

function textLine(entry: AccessEntry & { readonly Node: string }): string {
  const { Time, Node, Client, User, Method, Host, URI, Status, Bytes, DurationMs, Service, External, UserAgent } = entry
  const time = Time.replace(/(\.\d{3})\d+/, '$1')
  const request = [time, Node, External ? `${Service}(${External})` : Service, Client, User, Method, Host, URI]
  const words = [...request, `${Status}`, `${Bytes}B`, `${DurationMs.toFixed(1)}ms`]
  return `${words.map((word) => word.replace(/[\s"\\]/g, escapeUnits) || '-').join(' ')} ${JSON.stringify(UserAgent)}`
}

const routeLogsCommand: Command = {
  name: 'logs',
  usage: '[OPTIONS] [HOST|SERVICE]',
  summary: 'Fetch the requests that the proxies have served',
  examples: `  swarmctl route logs -f --tail 20 shop.example.com
  swarmctl route logs --since 10m --status 5xx --format json web`,
  flags: [
    { name: 'follow', short: 'f', type: switchType, help: 'Follow log output' },
    {
      name: 'format',
      type: parsed('string', (text) => wordOf(text, 'text', 'json')),
      help: 'Print each request as "text" or "json"',
      shownDefault: '"text"',
    },
    {
      name: 'since',
      type: textType,
      help: 'Show requests since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes)',
    },
    {
      name: 'status',
      type: parsed('list', statusRangesOf),
      help: 'Show only answers with this status (e.g. "404", "5xx" or "400-403")',
    },
    tailFlag('Number of past requests to show'),
  ],
  operands: { min: 0, max: 1 },
  completeOperand: 'service',
  run: printLogs,
}

/**
 * `swarmctl route import` prints the routes that the labels of a stack file become. It needs no cluster. If labels cannot be translated,
 * the exit code is 1 and stderr names them.
 */
async function importRoutes(context: Context, flags: Flags): Promise<void> {
  const model = await readCompose(context, flags, { onWarning: (warning) => context.stderr.write(`${warning}\n`) })
  const services = [...model.services].map(([name, service]) => ({
    name,
    spec: convertService('stack', name, service, model).spec,
  }))
  const shared = sharedMiddlewares(services.map(({ spec }) => spec.Labels))
  const problems: string[] = []
  const named: NamedRoute[] = []
  const rows = services.flatMap(({ name, spec }) => {
    const { Labels } = spec
    const found =
      Labels?.[HTTP_LABEL] === undefined ? traefikRoutes(Labels, (one) => shared.get(one)) : labelRoutes(Labels)
    named.push(...found.routes.map((route) => ({ service: name, route })))
    const unread = found.routes.length > 0 ? unreadLabels(Labels, (one) => shared.get(one)) : []
    const mistakes = [
      ...misplacedLabels(spec, true),
      ...unread,
      ...found.routes.flatMap((route) => portMistakes(route, [], externalHost(spec))),
    ]
    problems.push(...[...found.problems, ...new Set(mistakes)].map((problem) => `service ${name}: ${problem}`))
    return found.routes.map((route) =>
      row('*route.importContext', {
        URL: routeUrl(route),
        Service: name,
        Port: String(route.port ?? 'auto'),
        Options: routeFeatures(route).join(' '),
      }),
    )
  })
  problems.push(...new Set(guardGaps(named).map(({ text }) => text)))
  const routed = services.filter(
    ({ name, spec }) => spec.Labels?.[HTTP_LABEL] === undefined && named.some(({ service }) => service === name),
  )
  const hidden = hiddenServices(services, routed)
  problems.push(...hidden.problems)
  printListing(context, {
    format: flags.text('format'),
    table: '{{.URL}}\t{{.Service}}\t{{.Port}}\t{{.Options}}',
    headers: { URL: 'URL', Service: 'SERVICE', Port: 'PORT', Options: 'OPTIONS' },
    rows,
  })
  for (const { name, spec } of services)
    for (const advice of traefikFrontAdvice(spec.TaskTemplate?.ContainerSpec ?? {}))
      context.stderr.write(`service ${name}: ${advice}\n`)
  for (const doubt of hidden.doubts) context.stderr.write(`${doubt}\n`)
  if (problems.length > 0) throw new CliError(problems.join('\n'))
}

const routeImportCommand: Command = {
  name: 'import',
  usage: '[OPTIONS]',
  summary: 'Print the routes that the Traefik labels of a stack file become',
  examples: '  swarmctl route import -c docker-stack.yml',
  flags: [...composeFlags, formatFlag],
  operands: { min: 0, max: 0 },
  run: importRoutes,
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
