/** Gives a host with a stopped swarmd a certificate that expired ten days ago, as after a long time without power. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { RootCa } from '../../../src/api/objects.ts'
import { createKey, createRequest, readRequest } from '../../../src/lib/crypto/x509.ts'
import { createNodeCertificate } from '../../../src/lib/net/x509-node.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'

const DAY_MS = 24 * 3_600_000

export function expireIdentity(host: LabHost, root: RootCa, role: 'manager' | 'worker'): void {
  const path = join(host.paths.swarmdData, 'swarm', 'identity.json')
  const old = JSON.parse(readFileSync(path, 'utf8')) as { readonly nodeId: string; readonly clusterId: string }
  const keyPem = createKey()
  const certPem = createNodeCertificate({
    root,
    identity: { nodeId: old.nodeId, clusterId: old.clusterId, role },
    publicKey: readRequest(createRequest({ keyPem, subject: { commonName: 'x' } })),
    wallMs: new SystemClock().wallMs() - 100 * DAY_MS,
    lifeMs: 90 * DAY_MS,
    random: new SystemRandom(),
  })
  writeFileSync(path, JSON.stringify({ ...old, keyPem, certPem }))
}
