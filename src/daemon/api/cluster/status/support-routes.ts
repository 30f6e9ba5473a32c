// GET /swarmd/support-bundle: a support bundle of this node.

import { CodedError } from '../../../../lib/errors.ts'
import type { Call } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'

/** @param bundle creates a .tar.gz; undefined: the route answers 404 */
export function supportRoutes(bundle: (() => Promise<Buffer>) | undefined): readonly Route[] {
  const handle = async ({ response }: Call): Promise<void> => {
    if (!bundle) throw new CodedError('PAGE_NOT_FOUND', 'page not found')
    const body = await bundle()
    response.writeHead(200, { 'Content-Type': 'application/gzip', 'Content-Length': body.length })
    response.end(body)
  }
  return [
    nodeRoute(
      'GET',
      '/swarmd/support-bundle',
      {
        action: 'administer',
        object: 'machine',
        recorded: true,
        purpose: 'Makes a support bundle of this node.',
        answer: 'a gzipped tar archive',
      },
      handle,
    ),
  ]
}
