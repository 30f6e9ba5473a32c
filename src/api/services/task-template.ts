// Expands templates such as `{{.Task.Slot}}` in a service's environment, mounts and host name, and in secrets and
// configs. Workers do so to create a container, managers to tell other nodes the container's host name, and the API to
// refuse a service with an invalid template.

import { errorMessage } from '../../lib/errors.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { executeTemplate } from '../../lib/go-text/template/execute.ts'
import { type FunctionTable, goFunctions, type TemplateFunction } from '../../lib/go-text/template/functions.ts'
import { parseTemplate } from '../../lib/go-text/template/parse.ts'
import type { TemplateBudget } from '../../lib/go-text/template/template-budget.ts'
import { GoStruct, type Value } from '../../lib/go-text/template/value.ts'
import { type Task, taskName } from '../objects.ts'
import type { ContainerSpec, Labels, MountSpec, Platform } from '../spec.ts'

/** The values that templates can use. */
export interface TemplateContext {
  readonly service: { readonly id: string; readonly name: string; readonly labels: Labels }
  readonly node: TemplateNode
  /** for tasks of global services, which have no slot, `slot` is the node's id */
  readonly task: { readonly id: string; readonly name: string; readonly slot: string }
  /** a limit on the total work of all templates that are expanded with this context; undefined: each template has its own limit */
  readonly budget?: TemplateBudget
}

export interface TemplateNode {
  readonly id: string
  readonly hostname: string
  readonly platform: Platform
}

export function templateContext(task: Task, node: TemplateNode): TemplateContext {
  const { serviceId, serviceName, serviceLabels, slot } = task.standsFor ?? task
  return {
    service: { id: serviceId, name: serviceName, labels: serviceLabels },
    node,
    task: { id: task.id, name: taskName(task), slot: slot > 0 ? String(slot) : node.id },
  }
}

/** The template function `join`: `{{join "-" .Service.Name .Task.Slot}}`. */
const join: TemplateFunction = {
  parameters: ['string'],
  more: 'string',
  addedSize: ([separator, ...texts]) => String(separator).length * texts.length,
  call: ([separator, ...texts]) => texts.join(String(separator)),
}
const FUNCTIONS: FunctionTable = new Map([...goFunctions, ['join', join]])

function struct(typeName: string, fields: Readonly<Record<string, Value>>): GoStruct {
  return new GoStruct(typeName, new Map(Object.entries(fields)))
}

/** Caches the template data of each context. A service can have thousands of labels and templates, so labels are converted only once. */
const DATA = new WeakMap<TemplateContext, GoStruct>()

function dataOf({ service, node, task }: TemplateContext): GoStruct {
  const { Architecture = '', OS = '' } = node.platform
  return struct('*template.Context', {
    Service: struct('struct { ID string; Name string; Labels map[string]string }', {
      ID: service.id,
      Name: service.name,
      Labels: new Map(Object.entries(service.labels)),
    }),
    Node: struct('struct { ID string; Hostname string; Platform template.Platform }', {
      ID: node.id,
      Hostname: node.hostname,
      Platform: struct('template.Platform', { Architecture, OS }),
    }),
    Task: struct('struct { ID string; Name string; Slot string }', {
      ID: task.id,
      Name: task.name,
      Slot: task.slot,
    }),
  })
}

/**
 * Expands the templates in one text.
 * @param functions functions that templates can use in addition to Go's own and `join`
 * @throws {TemplateError} with Go's text; a missing label is an error
 */
export function expandText(text: string, context: TemplateContext, functions: FunctionTable = new Map()): string {
  if (!text.includes('{{')) return text
  const known = new Map([...FUNCTIONS, ...functions])
  const template = parseTemplate(text, new Set(known.keys()), 'expansion')
  const data = DATA.get(context) ?? dataOf(context)
  DATA.set(context, data)
  return executeTemplate(template, data, known, { missingKeyIsError: true, budget: context.budget })
}

/**
 * Expands the templates in a container's spec.
 * @throws {Error} with Swarm's text, which contains the field and Go's error
 */
export function expandContainerSpec(spec: ContainerSpec, context: TemplateContext): ContainerSpec {
  const expand: Expand = (text, where) => within(`${where}${quote(text)}`, () => expandText(text, context))
  const { Env, Mounts, Hostname } = spec
  return {
    ...spec,
    ...(Env && {
      Env: within('expanding env failed', () =>
        Env.map((entry) => {
          const value = entry.indexOf('=') + 1
          if (value === 0) return entry
          return within(
            `expanding env ${quote(entry)}`,
            () => entry.slice(0, value) + expandText(entry.slice(value), context),
          )
        }),
      ),
    }),
    ...(Mounts && {
      Mounts: within('expanding mounts failed', () => Mounts.map((mount) => expandMount(mount, expand))),
    }),
    ...(Hostname && { Hostname: within('expanding hostname failed', () => expandText(Hostname, context)) }),
  }
}

/** @param where name of the field, for the error text */
type Expand = (text: string, where: string) => string

function expandMount(mount: MountSpec, expand: Expand): MountSpec {
  const expandAll = (what: string, values: Labels): Labels =>
    within(what, () =>
      Object.fromEntries(
        Object.entries(values).map(([key, value]) => [key, expand(value, `expanding map entry ${quote(key)}=`)]),
      ),
    )
  const { Source, Target, VolumeOptions: volume } = mount
  return {
    ...mount,
    ...(Source && { Source: expand(Source, 'expanding mount source ') }),
    ...(Target && { Target: expand(Target, 'expanding mount target ') }),
    ...(volume && {
      VolumeOptions: {
        ...volume,
        ...(volume.Labels && { Labels: expandAll('expanding volume labels', volume.Labels) }),
        ...(volume.DriverConfig?.Options && {
          DriverConfig: {
            ...volume.DriverConfig,
            Options: expandAll('expanding volume driver config', volume.DriverConfig.Options),
          },
        }),
      },
    }),
  }
}

function within<T>(what: string, run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw new Error(`${what}: ${errorMessage(error)}`, { cause: error })
  }
}
