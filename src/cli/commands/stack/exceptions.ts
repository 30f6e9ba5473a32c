// `stack allow`, `stack disallow` and `stack exceptions`: what a stack's deployers may use outside that stack.

import { LEVELS } from '../../../api/feature-levels.ts'
import type { ChangedExceptionsJson, ExceptionsJson, StackJson } from '../../../api/rbac/exceptions-json.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import type { Command, Context } from '../../command.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flag, type Flags, formatFlag, listType } from '../../line/flags.ts'
import { renderListing, row } from '../../output/listing.ts'
import { checkStackName } from './stack-objects.ts'

const FLAGS: readonly Flag[] = [
  { name: 'config', type: listType, help: 'Config outside the stack to use and read', complete: 'config' },
  { name: 'folder', type: listType, help: 'Folder or file of the nodes to bind, read-only with ":ro" at its end' },
  { name: 'host', type: listType, help: 'Host name for routes, or "*.example.com"' },
  { name: 'network', type: listType, help: 'Network outside the stack to join', complete: 'network' },
  { name: 'port', type: listType, help: 'Port or range to publish ("8080", "53/udp", "8000-8099")' },
  { name: 'secret', type: listType, help: 'Secret outside the stack to use', complete: 'secret' },
  { name: 'volume', type: listType, help: 'Volume outside the stack to mount, such as an external one' },
]

function change(verb: 'allow' | 'disallow'): Command['run'] {
  return async (context, flags, [stack = '']) => {
    checkStackName(stack)
    const body: ExceptionsJson = {
      Networks: flags.list('network'),
      Hosts: flags.list('host'),
      Ports: flags.list('port'),
      Folders: flags.list('folder'),
      Secrets: flags.list('secret'),
      Configs: flags.list('config'),
      Volumes: flags.list('volume'),
    }
    const client = await context.client()
    // A leader of 0.9.0 would ignore the volumes, and apply the rest.
    if (body.Volumes?.length && (await featureLevel(client)) < LEVELS.volumeExceptions)
      throw new CliError(
        `--volume needs feature level ${LEVELS.volumeExceptions}: upgrade every manager. Nothing was changed.`,
      )
    const path = `/swarmd/stacks/${encodeURIComponent(stack)}/${verb}`
    const changed = await client.json<ChangedExceptionsJson>('POST', path, { body })
    for (const warning of changed.Warnings) context.stderr.write(`${warning}\n`)
    context.stdout.write(listing([changed], ''))
  }
}

async function list(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const stacks = await (await context.client()).json<StackJson[]>('GET', '/swarmd/stacks')
  const shown = stacks.filter(({ Name }) => names.length === 0 || names.includes(Name))
  shown.sort((a, b) => compareNatural(a.Name, b.Name))
  context.stdout.write(listing(shown, flags.text('format')))
}

function listing(stacks: readonly StackJson[], format: string): string {
  const rows = stacks.flatMap(
    ({ Name, Exceptions: { Networks, Hosts, Ports, Folders, Secrets, Configs, Volumes = [] } }) =>
      Object.entries({
        network: Networks,
        host: Hosts,
        port: Ports,
        folder: Folders,
        volume: Volumes,
        secret: Secrets,
        config: Configs,
      }).flatMap(([Kind, values]) =>
        values.map((Allowed) => row('*stack.exceptionContext', { Stack: Name, Kind, Allowed })),
      ),
  )
  const headers = { Stack: 'STACK', Kind: 'KIND', Allowed: 'ALLOWED' }
  return renderListing({ format, table: '{{.Stack}}\t{{.Kind}}\t{{.Allowed}}', headers, rows })
}

export const exceptionCommands: readonly Command[] = [
  {
    name: 'allow',
    usage: 'OPTIONS STACK',
    summary: 'Let the deployers of a stack use a network, host name, port, folder, volume, secret or config',
    examples:
      '  swarmctl stack allow shop --network front --host shop.example.com\n  swarmctl stack allow shop --port 8080 --folder /srv/shop',
    flags: FLAGS,
    operands: { min: 1, max: 1 },
    run: change('allow'),
  },
  {
    name: 'disallow',
    usage: 'OPTIONS STACK',
    summary: 'Revoke exceptions of a stack; its services keep running',
    examples: '  swarmctl stack disallow shop --port 8080',
    flags: FLAGS,
    operands: { min: 1, max: 1 },
    run: change('disallow'),
  },
  {
    name: 'exceptions',
    usage: '[OPTIONS] [STACK...]',
    summary: 'List what the deployers of stacks may use beyond their stack',
    examples: '  swarmctl stack exceptions shop',
    flags: [formatFlag],
    operands: { min: 0, max: undefined },
    run: list,
  },
]
