// Creates a cluster's root and nodes' credentials for tests with real TLS.

import { createKey, publicKeyOf } from '../../src/lib/crypto/x509.ts'
import type { TlsCredentials } from '../../src/lib/net/tls.ts'
import { createNodeCertificate, createRootCa } from '../../src/lib/net/x509-node.ts'
import { SystemRandom } from '../../src/lib/random.ts'

const random = new SystemRandom()

export class TestAuthority {
  readonly clusterId: string
  readonly root: ReturnType<typeof createRootCa>

  constructor(clusterId = random.id()) {
    this.clusterId = clusterId
    this.root = createRootCa({ wallMs: Date.now(), random })
  }

  /** @param options.lifeMs negative: the certificate has expired */
  credentials(options: {
    readonly role: 'manager' | 'worker'
    readonly nodeId?: string
    readonly lifeMs?: number
    readonly rootsPem?: readonly string[]
  }): TlsCredentials & { readonly nodeId: string } {
    const { role, nodeId = random.id(), lifeMs = 3_600_000, rootsPem = [this.root.certPem] } = options
    const { clusterId, root } = this
    const keyPem = createKey()
    const publicKey = publicKeyOf(keyPem)
    const identity = { nodeId, clusterId, role }
    const certPem = createNodeCertificate({ root, identity, publicKey, wallMs: Date.now(), lifeMs, random })
    return { clusterId, nodeId, certPem, keyPem, rootsPem }
  }
}
