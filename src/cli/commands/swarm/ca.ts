// `swarmctl swarm ca` shows the root certificate, or replaces it and waits until every node has the new one.

import { createHash } from 'node:crypto'
import type { AccessJson } from '../../../api/rbac/remote-access.ts'
import type { NodeJson, SwarmJson } from '../../../api/responses/docker-json.ts'
import { poll } from '../../../lib/async/poll.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../../lib/time/no-progress.ts'
import type { Command, Context } from '../../command.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, noWaitFlag, switchType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { caFlags, changedCaConfig, pemFileType, readPem, updateSwarm } from './flags.ts'

/** How long the command waits without progress if a node is down. The rotation cannot end until that node returns or is removed. */
const DOWN_TIMEOUT_MS = 60_000
const POLL_MS = 200

function checkFlags(flags: Flags): void {
  if (!flags.on('rotate')) {
    const lonely = ['ca-cert', 'ca-key', 'cert-expiry', 'external-ca'].find((name) => flags.changed(name))
    if (lonely) throw new CliError(`\`--${lonely}\` flag requires the \`--rotate\` flag to update the CA`)
    return
  }
  if (flags.changed('external-ca') && !flags.changed('ca-cert')) {
    throw new CliError(
      "rotating to an external CA requires the `--ca-cert` flag to specify the external CA's cert - to add an external CA with the current root CA certificate, use the `update` command instead",
    )
  }
  if (flags.changed('ca-cert') && !flags.changed('external-ca') && !flags.changed('ca-key')) {
    throw new CliError('the --ca-cert flag requires that a --ca-key flag and/or --external-ca flag be provided as well')
  }
}

async function run(context: Context, flags: Flags): Promise<void> {
  checkFlags(flags)
  const client = await context.client()
  if (!flags.on('rotate')) return printTrustRoot(context, await client.json<SwarmJson>('GET', '/swarm'))
  const cert = flags.changed('ca-cert') ? readPem(flags.text('ca-cert')) : ''
  const key = flags.changed('ca-key') ? readPem(flags.text('ca-key')) : ''
  await warnOfEndingContexts(context, client)
  await updateSwarm(client, ({ Spec }) => {
    const config = changedCaConfig(Spec.CAConfig, flags, cert)
    const rotate = cert === '' && key === '' ? { ForceRotate: (config.ForceRotate ?? 0) + 1 } : {}
    return { ...Spec, CAConfig: { ...config, SigningCACert: cert, SigningCAKey: key, ...rotate } }
  })
  if (flags.on('detach')) return
  const interrupted = await follow(context, client, flags.on('quiet'))
  if (!interrupted) printTrustRoot(context, await client.json<SwarmJson>('GET', '/swarm'))
}

async function warnOfEndingContexts(context: Context, client: ApiClient): Promise<void> {
  // An error from the daemon is ignored, because Docker's own Swarm has no such route.
  const accesses = await client.json<readonly AccessJson[]>('GET', '/swarmd/access').catch(ignoreDaemonError)
  const { length } = (accesses ?? []).filter(({ State }) => State === 'valid')
  if (length === 0) return
  context.stderr.write(
    `WARNING: the rotation ends ${countText(length, 'certificate')} of users, also yours if you use one. Afterwards run "${PROGRAM} context export NAME" on a manager for each.\n`,
  )
}

function printTrustRoot(context: Context, swarm: SwarmJson): void {
  const root = swarm.TLSInfo?.TrustRoot
  if (!root) throw new CliError('No CA information available')
  context.stdout.write(`${root.trim()}\n`)
}

/**
 * Shows how many nodes have the new root certificate, until all nodes have it.
 * @returns true if the user pressed Ctrl-C before all nodes had it
 * @throws {CliError} if the rotation makes no progress
 */
async function follow(context: Context, client: ApiClient, quiet: boolean): Promise<boolean> {
  const display = quiet ? undefined : new ProgressDisplay(context.stdout, context.pasteable)
  const interrupted = context.interrupted()
  const noProgress = new NoProgressTimer()
  const reader = new RetryingReader(context.clock)
  const hasEnded = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const reading = await reader.read(async () => ({
      swarm: await client.json<SwarmJson & { RootRotationInProgress?: boolean }>('GET', '/swarm'),
      nodes: await client.json<NodeJson[]>('GET', '/nodes'),
    }))
    if (!reading) return false
    const { swarm, nodes } = reading
    const wanted = swarm.TLSInfo ?? {}
    const count = (test: (info: NonNullable<SwarmJson['TLSInfo']>) => boolean) =>
      nodes.filter((node) => test(node.Description?.TLSInfo ?? {})).length
    const certs = count(
      (info) =>
        info.CertIssuerPublicKey === wanted.CertIssuerPublicKey && info.CertIssuerSubject === wanted.CertIssuerSubject,
    )
    const roots =
      certs === nodes.length && !swarm.RootRotationInProgress ? count((info) => info.TrustRoot === wanted.TrustRoot) : 0
    const digest = createHash('sha256')
      .update(wanted.TrustRoot ?? '')
      .digest('hex')
    display?.update({ id: 'desired root digest', action: `sha256:${digest}` })
    const bar = (id: string, action: string, current: number) =>
      display?.update({ id, action, current, total: nodes.length, units: 'nodes' })
    bar('  rotated TLS certificates', '', certs)
    bar('  rotated CA certificates', ' ', roots)
    if (roots === nodes.length) return true
    const down = nodes
      .filter(({ Status }) => Status?.State === 'down')
      .map(({ ID, Description }) => Description?.Hostname ?? ID)
    const limitMs = down.length > 0 ? DOWN_TIMEOUT_MS : NO_PROGRESS_MS
    if (noProgress.lastedMs(`${certs} ${roots} ${nodes.length}`, context.clock.nowMs()) >= limitMs) {
      const why = down.length > 0 ? `\nIt ends when these nodes are back or removed: ${down.join(', ')}` : ''
      throw new CliError(`the rotation has not ended: ${noProgressText(limitMs)}${why}`)
    }
    return false
  })
  if (hasEnded) return false
  display?.message('Operation continuing in background.')
  display?.message(`Use \`${PROGRAM} node ls --format "{{.Hostname}} {{.TLSStatus}}"\` to check progress.`)
  return true
}

export const caCommand: Command = {
  name: 'ca',
  usage: '[OPTIONS]',
  summary: 'Display and rotate the root CA',
  examples: `  ${PROGRAM} swarm ca --rotate\n  ${PROGRAM} swarm ca --rotate --ca-cert root.pem --ca-key root.key`,
  flags: [
    ...caFlags,
    {
      name: 'ca-cert',
      type: pemFileType,
      help: 'Path to the PEM-formatted root CA certificate to use for the new cluster',
    },
    { name: 'ca-key', type: pemFileType, help: 'Path to the PEM-formatted root CA key to use for the new cluster' },
    noWaitFlag('the root rotation to converge'),
    { name: 'quiet', short: 'q', type: switchType, help: 'Suppress progress output' },
    {
      name: 'rotate',
      type: switchType,
      help: 'Rotate the swarm CA - if no certificate or key are provided, new ones will be generated',
    },
  ],
  operands: { min: 0, max: 0 },
  run,
}
