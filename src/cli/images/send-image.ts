// Sends a built image to the cluster: to the manager that swarmctl talks to, and from there to the nodes. Each gets only the layers that it
// lacks.

import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { type ImageOffer, LAYERS_MISSING_STATUS, type OfferAnswer, type PushLine } from '../../api/images/json.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { DaemonError } from '../docker/client.ts'
import { type BuildSite, type BuiltService, type BuiltVariant, imagesPath } from './build-service.ts'
import { mustDocker } from './builder.ts'
import { inTemporaryFolder } from './temporary-folder.ts'
import { readSavedImage, uploadArchive } from './upload-archive.ts'

/** A failed push to a node causes only a warning, because the node asks for the image when it gets a task. @throws {CliError} */
export async function sendImage(site: BuildSite, { service, image, variants }: BuiltService): Promise<void> {
  const { context, client, stack, isQuiet } = site
  const say = (line: PushLine): void => {
    if (line.State === 'failed') {
      context.stderr.write(`WARNING: ${line.Node} did not get the image of ${service}: ${line.Message ?? ''}\n`)
    } else if (line.State === 'loaded' && !isQuiet) {
      context.stdout.write(`Image of ${service}: ${line.Node}: ${pushText(line)}\n`)
    }
  }
  for (const variant of variants) await upload(site, variant, say)
  const answer = await client.stream('POST', `${imagesPath(stack)}/push`, { query: { name: image } })
  for await (const text of createInterface({ input: answer })) say(JSON.parse(text) as PushLine)
}

async function upload(
  { client, stack, builder }: BuildSite,
  { id, name, content: { layers } }: BuiltVariant,
  say: (line: PushLine) => void,
): Promise<void> {
  const query = { name }
  const body: ImageOffer = { Layers: layers }
  const { Present, Common } = await client.json<OfferAnswer>('POST', `${imagesPath(stack)}/offer`, { query, body })
  if (Present) return
  await inTemporaryFolder(async (folder) => {
    const file = join(folder, 'image.tar')
    await mustDocker(builder, ['image', 'save', `--output=${file}`, id])
    const saved = await readSavedImage(file, layers)
    let Bytes = 0
    const send = async (common: number): Promise<void> => {
      const archive = uploadArchive(saved, common).pause()
      archive.on('data', (chunk: Buffer) => {
        Bytes += chunk.length
      })
      const failed = new AbortController()
      archive.once('error', (error) => failed.abort(error))
      try {
        const options = { query, body: archive, lasts: 'long', signal: failed.signal } as const
        await client.text('POST', `${imagesPath(stack)}/load`, options)
      } finally {
        archive.destroy()
      }
      say({ Node: 'manager', State: 'loaded', Layers: layers.length - common, Total: layers.length, Bytes })
    }
    // containerd's store may have a layer only in another compression, and no request shows that before the load.
    await send(Common).catch((error: unknown) => {
      if (Common > 0 && error instanceof DaemonError && error.status === LAYERS_MISSING_STATUS) return send(0)
      throw error
    })
  })
}

export function pushText({ State, Layers = 0, Total = 0, Bytes = 0 }: PushLine): string {
  if (State === 'present') return 'already there'
  const layers = `${Layers} of ${Total} ${Total === 1 ? 'layer' : 'layers'}`
  return State === 'sending' ? `sending ${layers}` : `loaded (${layers}, ${bytesSize(Bytes)})`
}
