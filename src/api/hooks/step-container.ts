import type { ContainerSpec, MountSpec } from '../spec.ts'
import { variableOf } from '../specs/secret-variables.ts'
import type { PreStartStep } from './pre-start.ts'

/**
 * The container spec of a `pre_start` step: the service's, with the step's overrides and no health check. As in Compose, the command goes
 * to the image's entrypoint, and a step with its own image runs as that image's user. A container spec has no `privileged` field.
 */
export function stepContainer(service: ContainerSpec, step: PreStartStep): ContainerSpec {
  const { Command: _entrypoint, Args: _args, User: user, Env: variables = [], ...shared } = service
  const overridden = new Set(step.environment.map(variableName))
  const Env = [...variables.filter((variable) => !overridden.has(variableName(variable))), ...step.environment]
  const Secrets = service.Secrets?.filter((secret) => !overridden.has(variableOf(secret) ?? ''))
  const User = step.user ?? (step.image === undefined ? user : undefined)
  return {
    ...shared,
    ...(step.image !== undefined && { Image: step.image }),
    ...(step.image !== undefined && service.Mounts && { Mounts: service.Mounts.map(unfilled) }),
    ...(step.command && { Args: step.command }),
    ...(Env.length > 0 && { Env }),
    ...(Secrets && { Secrets }),
    ...(step.workingDir !== undefined && { Dir: step.workingDir }),
    ...(User !== undefined && { User }),
    Healthcheck: { Test: ['NONE'] },
  }
}

/** Sets NoCopy. Otherwise the engine would fill the service's new volume with the files of the step's image. */
function unfilled(mount: MountSpec): MountSpec {
  return mount.Type === 'volume' ? { ...mount, VolumeOptions: { ...mount.VolumeOptions, NoCopy: true } } : mount
}

function variableName(variable: string): string {
  return variable.split('=', 1)[0]!
}
