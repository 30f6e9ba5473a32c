// `swarmctl route import` prints the routes that the labels of a stack file become. It needs no cluster.

import { labelRoutes } from '../../api/http/route-labels.ts'
import { routeFeatures, routeUrl } from '../../api/routes/route.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import { guardGaps, type NamedRoute } from '../../traefik/guard-gaps.ts'
import { misplacedLabels, portMistakes, unreadLabels } from '../../traefik/label-mistakes.ts'
import { traefikFrontAdvice } from '../../traefik/traefik-front.ts'
import { traefikRoutes } from '../../traefik/traefik-labels.ts'
import { sharedMiddlewares } from '../../traefik/traefik-middlewares.ts'
import type { Command, Context } from '../command.ts'
import { convertService } from '../compose/convert-service.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag } from '../line/flags.ts'
import { renderListing, row } from '../output/listing.ts'
import { composeFlags, readCompose } from './stack/compose-input.ts'

/** If labels cannot be translated, the exit code is 1 and stderr names them. */
async function run(context: Context, flags: Flags): Promise<void> {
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
      ...found.routes.flatMap((route) => portMistakes(route, [])),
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
  context.stdout.write(
    renderListing({
      format: flags.text('format'),
      quiet: false,
      table: '{{.URL}}\t{{.Service}}\t{{.Port}}\t{{.Options}}',
      headers: { URL: 'URL', Service: 'SERVICE', Port: 'PORT', Options: 'OPTIONS' },
      rows,
    }),
  )
  for (const { name, spec } of services)
    for (const advice of traefikFrontAdvice(spec.TaskTemplate?.ContainerSpec ?? {}))
      context.stderr.write(`service ${name}: ${advice}\n`)
  if (problems.length > 0) throw new CliError(problems.join('\n'))
}

export const routeImportCommand: Command = {
  name: 'import',
  usage: '[OPTIONS]',
  summary: 'Print the routes that the Traefik labels of a stack file become',
  examples: '  swarmctl route import -c docker-stack.yml',
  flags: [...composeFlags, formatFlag],
  operands: { min: 0, max: 0 },
  run,
}
