// Runs the planned probes in one `swarmd-net probe` process for each network namespace. At most PARALLEL of them run at a time.

import { spawn } from 'node:child_process'
import type { ProbeAnswer, ProbeResult } from '../../api/networks/network-check.ts'
import { CodedError } from '../../lib/errors.ts'
import { nodeProgram } from '../../lib/process/node-program.ts'
import { hostCommand } from '../kernel/commands.ts'
import { deviceWith, hostInterfaces, INTERFACE_LIST_ARGS, OWN_LINK } from '../kernel/host-interfaces.ts'
import { type ProbePlanInput, type ProbeSpace, planProbes } from './probe-plan.ts'

const PARALLEL = 4
const NAMED_ADDRESSES = 4
const ENGINE_LINK = /^(docker|br-)/
/** A probe process is killed after this time. It can take long in a cluster with many nodes that do not answer. */
const ENDED_AFTER_MS = 60_000

/** @param program swarmd-net's main file; its `probe` command reads targets and prints results as JSON */
export async function runProbes(program: string, input: ProbePlanInput, signal: AbortSignal): Promise<ProbeAnswer> {
  const waiting = [...planProbes(input)]
  const results: ProbeResult[] = []
  const worker = async () => {
    for (let space = waiting.shift(); space && !signal.aborted; space = waiting.shift())
      results.push(...(await runIn(program, space, signal)))
  }
  await Promise.all(Array.from({ length: PARALLEL }, worker))
  return { results, ...(input.state.self && (await lackOf(input.state.self.address))) }
}

async function lackOf(address: string): Promise<Pick<ProbeAnswer, 'lacksAddress'>> {
  const { status, stdout } = await hostCommand('')(['ip', ...INTERFACE_LIST_ARGS])
  const { addresses } = hostInterfaces(status === 0 ? stdout : '')
  if (status !== 0 || deviceWith(addresses, address) !== undefined) return {}
  const usable = addresses.filter(
    ({ device, isLasting }) => isLasting && !OWN_LINK.test(device) && !ENGINE_LINK.test(device),
  )
  return { lacksAddress: { address, others: usable.slice(0, NAMED_ADDRESSES).map((one) => one.address) } }
}

/**
 * Runs the probes of one network namespace in a child process. Returns no results if the process fails, for example because the container
 * has ended and its namespace is gone.
 */
function runIn(
  program: string,
  { namespace, targets }: ProbeSpace,
  signal: AbortSignal,
): Promise<readonly ProbeResult[]> {
  const enter = namespace === '' ? [] : ['nsenter', `--net=${namespace}`]
  const [command = '', ...args] = [...enter, nodeProgram(), program, 'probe']
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'ignore'], signal, timeout: ENDED_AFTER_MS })
    const chunks: Buffer[] = []
    child.stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
    child.on('error', (cause) => reject(new CodedError('PROBE_FAILED', cause.message, { cause })))
    child.on('close', (code) => {
      resolve(code === 0 ? (JSON.parse(Buffer.concat(chunks).toString()) as ProbeResult[]) : [])
    })
    child.stdin.on('error', () => {}) // writing fails if the process has ended; its exit code says why
    child.stdin.end(JSON.stringify(targets))
  })
}
