// `swarmctl context use` selects a context for swarmctl, and leaves docker's alone.

import { existsSync, rmSync } from 'node:fs'
import { errorMessage } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import type { Command, Context } from '../command.ts'
import { type ContextChoice, choiceFile, currentContext, localContexts } from '../docker/current-context.ts'
import { contextFile } from '../docker/docker-config.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'
import { printListing, row } from '../output/listing.ts'

/** Makes an existing context the current one of swarmctl, and says so. With `default`, swarmctl follows docker again. @throws {CliError} */
export async function useContext({ config, environment, stdout, stderr }: Context, name: string): Promise<void> {
  const file = choiceFile(config.directory)
  const choice: ContextChoice = { context: name, dockerContext: config.currentContext ?? 'default' }
  try {
    if (name === 'default') rmSync(file, { force: true })
    else await writeFileDurably(file, `${JSON.stringify(choice)}\n`, 0o644)
  } catch (error) {
    throw new CliError(`cannot save the context: ${errorMessage(error)}. Make the folder writable, or use --config`)
  }
  const now = currentContext(config)
  if (environment.DOCKER_HOST || (environment.DOCKER_CONTEXT || now) !== now) {
    const variable = environment.DOCKER_HOST ? 'DOCKER_HOST' : 'DOCKER_CONTEXT'
    stderr.write(`WARNING: ${variable} overrides the context ${now}: unset it, or pass "--context ${now}"\n`)
  } else {
    stdout.write(`swarmctl now uses the context ${now}; docker stays with ${choice.dockerContext}\n`)
  }
}

/** Lists what `context use` can select. */
export function listLocalContexts(context: Context, flags: Flags): void {
  const current = currentContext(context.config)
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: '{{.Name}}{{if .Current}} *{{end}}\t{{.DockerEndpoint}}',
    headers: { Name: 'NAME', DockerEndpoint: 'DOCKER ENDPOINT' },
    rows: localContexts(context.config.directory).map(({ name, host }) =>
      row('*formatter.clientContextContext', { ID: name, Name: name, Current: name === current, DockerEndpoint: host }),
    ),
  })
}

export const contextUse: Command = {
  name: 'use',
  usage: 'CONTEXT',
  summary: "Set the current context of swarmctl, but not docker's",
  examples: `  swarmctl context use staging
  swarmctl context use default       # follow "docker context use" again`,
  seeAlso: '  swarmctl context ls --local    # the contexts to choose from',
  flags: [],
  operands: { min: 1, max: 1 },
  completeOperand: 'context',
  run: async (context, _flags, [name = '']) => {
    if (name !== 'default' && !existsSync(contextFile(context.config.directory, name))) {
      throw new CliError(
        `context ${JSON.stringify(name)} does not exist: "swarmctl context ls --local" lists the contexts`,
      )
    }
    await useContext(context, name)
  },
}
