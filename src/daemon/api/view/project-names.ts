// Finds the service that a name of Compose's containers means: a project's `container_name`, or PROJECT-SERVICE-N. Pure.

import { standInOf } from '../../../api/hooks/step-job.ts'
import type { Service } from '../../../api/objects.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import { containerNameOf, hasDefaultName, isOfProject, stackAndKey } from '../../../api/projects/container-names.ts'
import { isRunService } from '../../../api/projects/run-service.ts'
import type { Labels } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { CodedError } from '../../../lib/errors.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { currentName } from '../../../manager/releases/current-names.ts'
import type { StoreView } from '../../../manager/store/types.ts'

const NAMED_SERVICES = 8

interface Match {
  readonly reference: string
  readonly stack: string
  readonly isStored: boolean
}

/**
 * @param view has only the stacks that the caller may see
 * @param stopped the labels of the stopped containers that have this name. Compose's tell the service if its spec does not.
 * @returns the service or its slot, as `findTask` takes it; undefined if no project has the name
 * @throws {CodedError} AMBIGUOUS
 */
export function projectReference(view: StoreView, name: string, stopped: readonly Labels[] = []): string | undefined {
  const matches = view
    .list('service')
    .filter((service) => !standInOf(service) && !isRunService(service.spec))
    .flatMap((service): readonly Match[] => {
      const { stack } = stackAndKey(service.spec)
      const stored = currentName(view, view.releasesOf(stack), service)
      const reference = referenceIn(view, service, stored, name, stopped)
      return reference === undefined ? [] : [{ reference, stack, isStored: stored === name }]
    })
  // A service whose name another one has taken keeps its alias until it is deployed again.
  const found = matches
    .filter(({ stack, isStored }) => isStored || !matches.some((one) => one.isStored && one.stack === stack))
    .map(({ reference }) => reference)
  if (found.length <= 1) return found[0]
  const choices = someOf(found.toSorted(), NAMED_SERVICES)
  throw new CodedError('AMBIGUOUS', `more than one service has the container name ${name}: choose one of ${choices}`)
}

function referenceIn(
  view: StoreView,
  { spec }: Service,
  stored: string | undefined,
  name: string,
  stopped: readonly Labels[],
): string | undefined {
  const { Name = '', Mode } = spec
  const { stack, key } = stackAndKey(spec)
  if (stored === undefined && !isOfProject(spec)) return undefined
  const isKey = (text: string | undefined): boolean => text !== undefined && validKey(stack, text) === key
  const isOwn = (id: string): boolean => view.get('network', id)?.spec.Labels?.[STACK_LABEL] === stack
  if (containerNameOf(spec, isOwn, stored) === name) return Name
  const [, given, number] =
    (name.startsWith(`${stack}-`) && /^(.+)-([1-9]\d*)$/.exec(name.slice(stack.length + 1))) || []
  // The only replica need not be in slot 1, and a global service has no slots.
  if (isKey(given)) return number === '1' && (Mode?.Replicated?.Replicas ?? 1) <= 1 ? Name : `${Name}.${number}`
  if (stored !== undefined || hasDefaultName(spec)) return undefined
  const isComposes = (labels: Labels): boolean =>
    labels[COMPOSE_PROJECT_LABEL] === stack &&
    labels['com.docker.compose.oneoff'] !== 'True' &&
    isKey(labels['com.docker.compose.service'])
  return stopped.some(isComposes) ? Name : undefined
}
