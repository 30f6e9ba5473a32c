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
import { wholeModel } from './services.ts'

export async function config(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const format = flags.maybe('format') ?? 'yaml'
  if (format !== 'yaml' && format !== 'json')
    throw new CliError(`unsupported format ${quote(format)}: use yaml or json`)
  const project = await findProject(context, flags, names)
  const skipInterpolation = flags.on('no-interpolate')
  const loaded = loadCompose(project.files, { ...project.settings, skipInterpolation })
  for (const warning of loaded.warnings) context.stderr.write(`${warning}\n`)
  const model = withServices(loaded.model, names)
  const listed = listOf(project, model, flags)
  if (!listed) requireEnvFiles(model, model.services.keys())
  const whole: YamlMap = new Map([
    ['name', project.name],
    ...[...configTree(model, true)].filter(([key]) => key !== 'version'),
  ])
  const written = format === 'json' ? `${JSON.stringify(plain(whole), undefined, 2)}\n` : writeYaml(whole)
  // The result is a Compose file again, in which a dollar sign is doubled.
  const text =
    listed?.map((line) => `${line}\n`).join('') ?? (skipInterpolation ? written : written.replaceAll('$', '$$$$'))
  if (flags.on('quiet')) return
  if (!flags.changed('output')) return void context.stdout.write(text)
  try {
    writeFileSync(flags.text('output'), text)
  } catch (error) {
    throw new CliError(`cannot write ${flags.text('output')}: ${errorMessage(error)}`)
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

function listOf(
  project: FoundProject,
  { services, volumes }: ComposeModel,
  flags: Flags,
): readonly string[] | undefined {
  const all = [...services.values()]
  const distinct = (names: readonly string[]): readonly string[] => [...new Set(names)].sort()
  if (flags.on('services')) return distinct([...services.keys()])
  if (flags.on('images')) return [...services].map(([key, { image }]) => image || `${project.name}-${key}`)
  if (flags.on('networks')) return distinct(all.flatMap((service) => [...networksOf(service).keys()]))
  if (flags.on('profiles'))
    return distinct([...wholeModel(project).services.values()].flatMap(({ profiles = [] }) => profiles))
  if (!flags.on('volumes')) return undefined
  return distinct(
    all.flatMap((one) => (one.volumes ?? []).flatMap(({ source = '' }) => (volumes.has(source) ? source : []))),
  )
}

function plain(value: YamlValue): unknown {
  if (value instanceof Map) return Object.fromEntries([...(value as YamlMap)].map(([key, item]) => [key, plain(item)]))
  if (Array.isArray(value)) return (value as readonly YamlValue[]).map(plain)
  return typeof value === 'bigint' ? Number(value) : value
}
