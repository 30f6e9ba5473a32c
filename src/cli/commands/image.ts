// `swarmctl image push` copies an image from the manager's machine to the nodes that lack it. No registry is needed.

import { createInterface } from 'node:readline'
import type { PushLine } from '../../api/images/json.ts'
import type { Command, Context } from '../command.ts'
import { pushText } from '../images/send-image.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, listType, quietFlag } from '../line/flags.ts'
import { rivalWarnings } from './image-rivals.ts'

async function push(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const failed: string[] = []
  for (const name of operands) {
    const query = { name, node: flags.list('node').join(',') || undefined }
    const answer = await client.stream('POST', '/swarmd/images/push', { query })
    let nodes = 0
    for await (const text of createInterface({ input: answer })) {
      const line = JSON.parse(text) as PushLine
      if (line.State !== 'sending') nodes++
      if (line.State === 'failed') failed.push(`${name} on ${line.Node}: ${line.Message ?? ''}`)
      else if (!flags.on('quiet')) context.stdout.write(`${name}: ${line.Node}: ${pushText(line)}\n`)
    }
    if (nodes === 0 && !flags.on('quiet')) context.stdout.write(`${name}: there is no other node\n`)
    for (const warning of await rivalWarnings(context, client, name)) context.stderr.write(`WARNING: ${warning}\n`)
  }
  if (failed.length > 0) throw new CliError(failed.join('\n'))
}

export const imageCommands: readonly Command[] = [
  {
    name: 'push',
    usage: '[OPTIONS] IMAGE [IMAGE...]',
    summary: 'Bring images of this machine to the nodes that lack them, without a registry',
    examples: `  docker build -t shop:7 . && swarmctl image push shop:7
  swarmctl image push --node worker1 --node worker2 shop:7`,
    flags: [
      { name: 'node', type: listType, help: 'Only to this node (id or hostname; repeatable)', complete: 'node' },
      quietFlag('Print nothing but errors and warnings'),
    ],
    operands: { min: 1, max: undefined },
    run: push,
  },
]
