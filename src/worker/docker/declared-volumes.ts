// Reads the `VOLUME`s of an image. containerd's store does not download a layer that it has unpacked already, and before Engine 29.1.2 it
// then shows the image with an empty configuration. A container of the image still gets the real one.

import type Docker from 'dockerode'
import type { ImageConfig } from '../../api/database/image-directory.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { unlessGone, unlessRefused } from './docker-over.ts'

const PROBE_LABEL = 'swarmd.image-probe'
/** A container with that label and this age was left behind by a crash. */
const LEFT_AFTER_MS = 600_000

/** @param image the engine's answer to `GET /images/{name}/json` */
export function hidesConfig(image: { readonly Os?: unknown }): boolean {
  return image.Os === ''
}

/** Empty if the engine lacks the image. @throws {CodedError} the errors of EngineClient */
export async function declaredVolumes(docker: Docker, name: string): Promise<readonly string[]> {
  return Object.keys((await imageConfig(docker, name)).Volumes ?? {})
}

/** As `declaredVolumes`. */
export async function imageConfig(docker: Docker, name: string): Promise<ImageConfig> {
  const image = await docker.getImage(name).inspect().catch(unlessGone)
  if (!image) return {}
  if (!hidesConfig(image)) return image.Config ?? {}
  return (await inspectProbe(docker, name)).Config
}

/** Inspects a temporary container, which is never started. */
async function inspectProbe(docker: Docker, Image: string): Promise<Docker.ContainerInspectInfo> {
  const remove = (id: string): Promise<unknown> => docker.getContainer(id).remove({ v: true }).catch(unlessRefused)
  const body = { Image, Labels: { [PROBE_LABEL]: '' }, HostConfig: { NetworkMode: 'none' } }
  // An entry point would hide the image's command, but the engine refuses an image without one.
  const probe =
    (await docker.createContainer(body).catch(unlessRefused)) ??
    (await docker.createContainer({ ...body, Entrypoint: ['true'] }))
  try {
    const inspected = await probe.inspect()
    for (const { Id, Created } of await docker.listContainers({ all: true, filters: { label: [PROBE_LABEL] } }))
      if (Created * 1000 < parseTime(inspected.Created) - LEFT_AFTER_MS) await remove(Id)
    return inspected
  } finally {
    await remove(probe.id)
  }
}
