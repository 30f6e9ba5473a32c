// swarmctl can have a current context of its own, so that it works on a cluster while `docker build` and `docker ps` stay on this machine.
// docker drops unknown fields from config.json, so the choice has its own file.

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { compareText } from '../../lib/text/compare-text.ts'
import { CliError } from '../line/cli-error.ts'
import { contextFile, type DockerConfig } from './docker-config.ts'
import { readObject } from './read-object.ts'

export interface ContextChoice {
  readonly context: string
  /** docker's current context at the time of the choice */
  readonly dockerContext: string
}

interface ContextMeta {
  readonly Name?: string
  readonly Endpoints?: { readonly docker?: { readonly Host?: string } }
}

/** @param directory ~/.docker or the value of --config */
export function choiceFile(directory: string): string {
  return join(directory, 'swarmctl.json')
}

/**
 * Returns swarmctl's own context, unless a later `docker context use` has selected another daemon. An engine on this machine does not count
 * as one, because Colima and Docker Desktop switch the context whenever they start or stop.
 * @throws {CliError} if the file is damaged, because docker's context may lead to another cluster
 */
export function currentContext({ directory, currentContext: dockers = 'default' }: DockerConfig): string {
  const file = choiceFile(directory)
  if (!existsSync(file)) return dockers
  const { context, dockerContext } = readObject(file) as Partial<ContextChoice>
  if (typeof context !== 'string') throw new CliError(`cannot read the current context from ${file}: delete that file`)
  if (!existsSync(contextFile(directory, context))) return dockers
  return dockers === dockerContext || isLocalEngine(directory, dockers) ? context : dockers
}

/** The contexts of this machine, beginning with `default`, which has no file. */
export function localContexts(directory: string): readonly { readonly name: string; readonly host: string }[] {
  const folder = join(directory, 'contexts', 'meta')
  const stored = (existsSync(folder) ? readdirSync(folder) : []).flatMap((id) => {
    const { Name, Endpoints } = readObject(join(folder, id, 'meta.json')) as ContextMeta
    return Name ? { name: Name, host: Endpoints?.docker?.Host ?? '' } : []
  })
  return [{ name: 'default', host: '' }, ...stored.sort((a, b) => compareText(a.name, b.name))]
}

function isLocalEngine(directory: string, name: string): boolean {
  if (name === 'default') return true
  const meta = readObject(contextFile(directory, name)) as ContextMeta
  return /^npipe:|^unix:.*\/docker\.sock$/.test(meta.Endpoints?.docker?.Host ?? '')
}
