/**
 * Registers nodes at a Nomad server, each as large as a worker of crowd-program.ts. Only Nomad's RPC can do that: one byte names the
 * protocol, and then each call and each answer is a header and a body in MessagePack.
 *   node nomad-nodes-program.js HOST PORT COUNT
 */
import { randomUUID } from 'node:crypto'
import { connect } from 'node:net'
import { UnpackrStream } from 'msgpackr'
import { encode } from '../../src/lib/encoding/codec.ts'

const RPC_PROTOCOL = 1
const CORES = 8
const CORE_MHZ = 1000

function node(number: number): unknown {
  const Cores = Array.from({ length: CORES }, (_, ID) => ({ ID, Grade: true, BaseSpeed: CORE_MHZ }))
  return {
    ...{ ID: randomUUID(), SecretID: randomUUID(), Name: `worker${number}`, Datacenter: 'dc1', Status: 'ready' },
    Attributes: { 'kernel.name': 'linux', 'nomad.version': '1.11.3' },
    Drivers: { docker: { Detected: true, Healthy: true } },
    NodeResources: {
      Processors: { Topology: { Nodes: Uint8Array.of(0), Cores } },
      Memory: { MemoryMB: 2 ** 15 },
      Networks: [{ Mode: 'host' }],
      Disk: { DiskMB: 2 ** 20 },
    },
  }
}

const [host = '', port, count] = process.argv.slice(2)
const socket = connect({ host, port: Number(port) })
const answers = socket.pipe(new UnpackrStream({ useRecords: false }))[Symbol.asyncIterator]()
socket.write(Uint8Array.of(RPC_PROTOCOL))
for (let number = 1; number <= Number(count); number++) {
  const header = encode({ ServiceMethod: 'Node.Register', Seq: number })
  socket.write(Buffer.concat([header, encode({ Region: 'global', Node: node(number) })]))
  const { Error: refusal } = (await answers.next()).value as { readonly Error: unknown }
  if (String(refusal) !== '') throw new Error(`Nomad refuses a node: ${String(refusal)}`)
  await answers.next()
}
socket.end()
