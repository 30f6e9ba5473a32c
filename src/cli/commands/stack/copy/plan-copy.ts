// Asks what the flags of a copy would do, and does it just before the release is stored.

import type { CopyUpdateRequest, DataFromJson, DataFromRequest, DataPair } from '../../../../api/rbac/stack-copy.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import type { Context } from '../../../command.ts'
import { copyPath } from '../../../docker/stack-copy.ts'
import type { CopySite } from './copy-site.ts'
import { copyText } from './copy-text.ts'

export interface CopyPlan {
  readonly text: string
  /** what `apply` reports itself, because the cluster may still refuse it */
  readonly dryRunText: string
  /** the volumes that have the source's data, or are about to get it */
  readonly pairs: readonly DataPair[]
  /**
   * @param services as the release will have them
   * @returns whether a fill runs now
   */
  apply(services: readonly ServiceSpec[]): Promise<boolean>
}

/** Changes nothing. @throws {CliError} if the cluster refuses the copy */
export async function planCopy(context: Context, site: CopySite, services: readonly ServiceSpec[]): Promise<CopyPlan> {
  const { stack, choice, copy } = site
  const client = await context.client()
  const former = copy?.Fill.Pairs ?? []
  const { Source, AllowsOutside } = choice
  const isChanged = copy && AllowsOutside !== undefined && AllowsOutside !== copy.AllowsOutside
  const change = (verb: 'may' | 'would'): string =>
    isChanged ? `The copy ${stack} ${verb} ${AllowsOutside ? '' : 'no longer '}reach what is outside it\n` : ''
  const dryRunText = change('would')
  if (Source === undefined) {
    const apply = async (): Promise<boolean> => {
      const body: CopyUpdateRequest = choice
      if (isChanged) await client.text('POST', `${copyPath(stack)}/update`, { body })
      context.stdout.write(change('may'))
      return copy?.Fill.State === 'running'
    }
    return { text: '', dryRunText, pairs: former, apply }
  }
  const ask = (more: DataFromRequest): Promise<DataFromJson> =>
    client.json<DataFromJson>('POST', copyPath(stack), { body: { ...choice, ...more }, lasts: 'long' })
  const planned = await ask({ Services: services, DryRun: true })
  return {
    text: copyText(site, planned, context.clock.wallMs()),
    dryRunText,
    pairs: [...planned.Pairs, ...former],
    apply: async (Services) => {
      const { State, Notes } = await ask({ Services })
      context.stdout.write(change('may'))
      for (const note of Notes) if (!planned.Notes.includes(note)) context.stdout.write(context.pasteable(`${note}\n`))
      return State !== 'kept'
    },
  }
}
