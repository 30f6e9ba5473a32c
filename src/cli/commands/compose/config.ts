// `swarmctl compose config` prints a project as `up` reads it.

import { writeFileSync } from 'node:fs'
import { errorMessage } from '../../../lib/errors.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { Context } from '../../command.ts'
import { networksOf } from '../../compose/convert-objects.ts'
import { loadCompose } from '../../compose/load.ts'
import type { ComposeModel, ServiceModel } from '../../compose/model.ts'
import { requireEnvFiles } from '../../compose/require-env-files.ts'
import { configTree } from '../../compose/write-config.ts'
import { writeYaml, type YamlMap, type YamlValue } from '../../compose/write-yaml.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { type FoundProject, findProject } from '../up/find-project.ts'
import { withDependencies } from '../up/selection.ts'
import { configAsWritten, distinct, LISTS, type ShownProject } from './config-as-written.ts'
import { wholeModel } from './services.ts'

export async function config(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const format = flags.maybe('format') ?? 'yaml'
  if (format !== 'yaml' && format !== 'json')
    throw new CliError(`unsupported format ${quote(format)}: use yaml or json`)
  const project = await findProject(context, flags, names)
  const skipInterpolation = flags.on('no-interpolate')
  const list = LISTS.find((name) => flags.on(name))
  const shown = skipInterpolation ? configAsWritten(project) : interpolated(project, names, list !== undefined)
  for (const warning of shown.warnings) context.stderr.write(`${warning}\n`)
  const text = list ? lines(shown.lists[list]()) : fileText(project.name, shown.tree(), format, skipInterpolation)
  if (flags.on('quiet')) return
  if (!flags.changed('output')) return void context.stdout.write(text)
  try {
    writeFileSync(flags.text('output'), text)
  } catch (error) {
    throw new CliError(`cannot write ${flags.text('output')}: ${errorMessage(error)}`)
  }
}

function lines(texts: readonly string[]): string {
  return texts.map((line) => `${line}\n`).join('')
}

export function fileText(name: string, tree: YamlMap, format: 'yaml' | 'json', hasVariables: boolean): string {
  const whole: YamlMap = new Map([['name', name], ...[...tree].filter(([key]) => key !== 'version' && key !== 'name')])
  const written = format === 'json' ? `${JSON.stringify(plain(whole), undefined, 2)}\n` : writeYaml(whole)
  // The result is a Compose file again, in which a dollar sign is doubled.
  return hasVariables ? written : written.replaceAll('$', '$$$$')
}

function interpolated(project: FoundProject, names: readonly string[], skipsEnvFiles: boolean): ShownProject {
  const { warnings, model: whole } = loadCompose(project.files, { ...project.settings, skipsEnvFiles })
  const model = withServices(whole, names)
  const { services, volumes } = model
  requireEnvFiles(model, services.keys())
  const all = [...services.values()]
  const mounted = all.flatMap((one) => (one.volumes ?? []).map(({ source = '' }) => source))
  return {
    warnings,
    lists: {
      services: () => distinct([...services.keys()]),
      images: () => [...services].map(([key, { image }]) => image || `${project.name}-${key}`),
      networks: () => distinct(all.flatMap((service) => [...networksOf(service).keys()])),
      profiles: () => distinct([...wholeModel(project).services.values()].flatMap(({ profiles = [] }) => profiles)),
      volumes: () => distinct(mounted.filter((source) => volumes.has(source))),
    },
    tree: () => configTree(model, true),
  }
}

/** The variables of env files are in `environment` by now. */
function withServices(model: ComposeModel, names: readonly string[]): ComposeModel {
  const unknown = names.find((name) => !model.services.has(name))
  if (unknown !== undefined) throw new CliError(`no such service: ${unknown}`)
  const keys = names.length > 0 ? withDependencies(model, names) : [...model.services.keys()]
  const services = keys.map((key): [string, ServiceModel] => {
    const { env_file: _, ...service } = model.services.get(key)!
    return [key, service]
  })
  return { ...model, services: new Map(services) }
}

function plain(value: YamlValue): unknown {
  if (value instanceof Map) return Object.fromEntries([...(value as YamlMap)].map(([key, item]) => [key, plain(item)]))
  if (Array.isArray(value)) return (value as readonly YamlValue[]).map(plain)
  return typeof value === 'bigint' ? Number(value) : value
}
