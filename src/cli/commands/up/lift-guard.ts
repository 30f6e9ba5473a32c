// The last step of `down`: lets Docker Compose start the project again, or says why it must not.

import type { DepartedData, EngineGuard, LiftedGuardJson, NodeGuardJson } from '../../../api/projects/compose-guard.ts'
import type { InfoJson } from '../../../api/responses/docker-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { Context } from '../../command.ts'
import { guardPath, readMovedIn } from '../../docker/moved-in.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { stackServices } from '../stack/stack-objects.ts'

const ANY_NODE = 'NODE'

/**
 * Runs `remove`, and lifts the guard if that has left no service, also if it has failed at another object.
 * @param isForced lifts it although data has left its place
 */
export async function liftingGuard(
  context: Context,
  stack: string,
  isForced: boolean,
  remove: () => Promise<void>,
): Promise<void> {
  try {
    await remove()
  } catch (error) {
    if (error instanceof CliError) await liftGuard(context, stack, isForced).catch(ignoreCliError)
    throw error
  }
  await liftGuard(context, stack, isForced)
}

/** For a machine that has left its cluster, or has lost it. @returns false on a manager, which lifts the guard on all nodes */
export async function liftOwnGuard(context: Context, stack: string): Promise<boolean> {
  const client = await context.client()
  if ((await client.json<InfoJson>('GET', '/info')).Swarm?.ControlAvailable) return false
  const { IsSet } = await client.json<EngineGuard>('DELETE', `/swarmd/node-guards/${encodeURIComponent(stack)}`)
  context.stdout.write(IsSet ? liftedText('this machine') : `This machine has no guard for the project ${stack}\n`)
  return true
}

async function liftGuard(context: Context, stack: string, isForced: boolean): Promise<void> {
  const client = await context.client()
  if (!isForced && !(await readMovedIn(client, stack)).Guards?.length) return
  if (context.interrupted().aborted) {
    context.stderr.write(`The guard against Docker Compose stays. To lift it, run \`${PROGRAM} down\` again\n`)
    return
  }
  if (!isForced && (await stackServices(client, stack)).length > 0) return
  const query = { force: isForced ? '1' : undefined }
  const { Nodes, Departed } = await client.json<LiftedGuardJson>('DELETE', guardPath(stack), { query })
  if (Departed.length > 0) {
    context.stderr.write(departedText(stack, Nodes, Departed))
    return
  }
  for (const { Node } of Nodes.filter(({ Guard }) => Guard)) context.stdout.write(liftedText(printable(Node)))
  const again = `${PROGRAM} down${isForced ? ' --lift-guard' : ''}`
  const left = Nodes.filter(({ Guard }) => !Guard).map(({ Node, Error: problem = 'the node does not answer' }) =>
    printable(
      `The guard against Docker Compose stays on ${Node}: ${problem}. To lift it later, run \`${again}\` again`,
    ),
  )
  if (isForced && left.length > 0) throw new CliError(left.join('\n'))
  for (const text of left) context.stderr.write(`${text}\n`)
}

function liftedText(place: string): string {
  return `Docker Compose can start the project again on ${place}\n`
}

export function departedText(
  stack: string,
  nodes: readonly NodeGuardJson[],
  departed: readonly DepartedData[],
): string {
  // `--lift-guard` skips every check, so it is advised only when nothing is left that `down` could check.
  const checked = departed.filter(({ Kind }) => Kind === 'moved' || Kind === 'in volume')
  const due = checked.length > 0 ? checked : departed
  const lacksHome = due.some((one) => (one.Kind === 'moved' || one.Kind === 'copied') && !one.Home)
  const steps = [
    ...(lacksHome ? [`# for ${ANY_NODE}, choose the node with the guard on which Compose is to run`] : []),
    ...(checked.length > 0 ? returnSteps(checked) : copySteps(stack, departed)),
    ...(due.length < departed.length ? ['# that names the remaining steps'] : []),
  ]
  // `down` reads no mounted file, so it cannot tell whether the user has fetched the written ones.
  const would = departed.every(({ Kind }) => Kind === 'written') ? 'might' : 'would'
  const lines = [
    `The guard against Docker Compose stays on ${nodes.map(({ Node }) => Node).join(', ')}, because Compose ${would} start ${stack} without today's data:`,
    ...departed.map((one) => `  ${placeText(one)}`),
    'To bring the data back and lift the guard, an admin runs:',
    ...steps.map((step) => `  ${step}`),
    `To lift it anyway, run: ${run('down', '--lift-guard')}`,
  ]
  return lines.map((line) => `${printable(line)}\n`).join('')
}

function returnSteps(departed: readonly DepartedData[]): readonly string[] {
  const paths = departed.flatMap((one) => (one.Kind === 'in volume' ? one.Name : []))
  const drained = departed.flatMap((one) => ('IsHomeActive' in one && !one.IsHomeActive ? (one.Home ?? []) : []))
  return [
    ...[...new Set(drained)].map((node) => run('node', 'update', '--availability', 'active', node)),
    ...departed.flatMap((one) => (one.Kind === 'moved' ? run('volume', 'move', one.From, one.Home ?? ANY_NODE) : [])),
    ...paths.flatMap((name) => [
      `# if ${name} has a file that up reads, such as a Compose or env file, move that out of it`,
      `# in the Compose file, set x-swarmctl.mounts to {${name}: folder}`,
    ]),
    ...(paths.length > 0 ? [run('up')] : []),
    run('down'),
  ]
}

/** Nothing may write after its data was copied. Without tar, `cp` would give the files to the user who runs it. */
function copySteps(stack: string, departed: readonly DepartedData[]): readonly string[] {
  const ofFiles = departed.flatMap(({ Kind, Name }) => {
    if (Kind !== 'written') return []
    const copy = `${run('compose', 'cp')} ${Name.slice(stack.length + 1)}:PATH`
    return [
      `# for each changed file: ${copy} - | tar -xO > ./PATH`,
      `# or for a whole folder, as root: ${copy}/. - | tar -x --numeric-owner -C ./PATH`,
    ]
  })
  const ofVolumes = departed.flatMap((one) => {
    if (one.Kind !== 'copied') return []
    const file = `${one.From}.tar`
    return [
      run('volume', 'backup', '-o', file, one.From),
      run('volume', 'restore', '-i', file, `${one.Home ?? ANY_NODE}/${one.Name}`),
    ]
  })
  const containers = ofFiles.length > 0 ? [run('up'), run('compose', 'stop')] : []
  return [...containers, ...ofFiles, ...ofVolumes, run('down', '--lift-guard')]
}

function run(...words: readonly string[]): string {
  return shellText([PROGRAM, ...words])
}

function placeText(data: DepartedData): string {
  switch (data.Kind) {
    case 'moved':
      return `${data.Name} has moved from ${data.Home ?? 'a removed node'} to ${data.Node}`
    case 'copied':
      return `an anonymous volume on ${data.Home ?? 'a removed node'} was copied to ${data.From}, which has changed since`
    case 'written':
      return `${data.Name} has changed ${someOf(data.Paths, 20) || 'mounted files'}, and the project's folder has those changes only if you have copied them there`
    case 'in volume':
      return `${data.Name} is outdated, because its data is in a volume`
  }
}
