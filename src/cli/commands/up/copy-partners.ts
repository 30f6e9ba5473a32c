// Finds what the source of a copy has where the project mounts a path. The checkout cannot tell: in CI, it lacks the data. Pure.

import { resolve } from 'node:path/posix'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import { placesOf } from '../../../api/volumes/data-places.ts'
import { fileVolume, folderVolume } from '../../../api/volumes/project-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { scopedName } from '../../compose/names.ts'
import type { CopySite } from '../stack/copy/copy-site.ts'
import type { Deployed, Partner } from './project-paths.ts'

/** A copy has no folder of Compose. A new one gets the source's volumes, so that the same paths lie together. */
export function withPartners(deployed: Deployed, site: CopySite): Deployed {
  const inherited = site.copy?.Fill.HasData ? [] : sourceVolumes(site)
  return {
    ...deployed,
    hasVolume: (volume) => deployed.hasVolume(volume) || inherited.includes(volume),
    copy: { source: site.source, partnerAt: (service, target) => partnerAt(site, service, resolve('/', target)) },
  }
}

function partnerAt(site: CopySite, key: string, target: string): Partner | undefined {
  const { source, specs, folders, volumes } = site
  const service = scopedName(source, key)
  const spec = specs.find(({ Name }) => Name === service)
  const dataIn = (name: string): Partner => ({
    kind: 'data',
    isFile: name.startsWith(scopedName(source, 'file-')) || folders.some(({ Path, IsFile }) => Path === name && IsFile),
  })
  if (!spec) {
    const last = volumes.find(({ Targets }) => Object.hasOwn(Targets, service) && Targets[service] === target)
    return last && dataIn(last.Name)
  }
  if (packedMounts(spec.TaskTemplate?.ContainerSpec ?? {}).some(({ path }) => resolve('/', path) === target))
    return { kind: 'files', isFile: false }
  const place = placesOf(spec).find((one) => one.target === target)
  if (!place || place.kind === 'other') return undefined
  const isKnown = folders.some(({ Path }) => Path === place.source) || volumes.some(({ Name }) => Name === place.source)
  return place.kind === 'volume' || isKnown ? dataIn(place.source) : undefined
}

/** Without the stack's name. A folder that stays stands for the volume that it would become, with the folders inside it. */
function sourceVolumes({ source, specs, folders }: CopySite): readonly string[] {
  const mounted = specs.flatMap(placesOf).map((place) => place.source)
  const staying = folders.filter(({ Path }) => mounted.includes(Path))
  const prefix = scopedName(source, '')
  return [
    ...mounted.flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : [])),
    ...staying
      .filter(({ Path }) => !staying.some((outer) => pathBelow(outer.Path, Path)))
      .map(({ Name, IsFile }) => (IsFile ? fileVolume(Name) : folderVolume(Name))),
  ]
}
