// Errors of the API: a code, which error-status.ts maps to an HTTP status, and Docker's text. In Docker, errors of
// Swarm's managers arrive over gRPC, and users see gRPC's prefix. So those errors have the same prefix here.

import { CodedError } from '../../lib/errors.ts'

/** An error that dockerd finds before a Swarm manager sees the request: status 400, without gRPC's prefix. */
export function refusal(message: string): CodedError {
  return new CodedError('INVALID_PARAMETER', message)
}

const GRPC_NAMES = {
  INVALID_ARGUMENT: 'InvalidArgument',
  FAILED_PRECONDITION: 'FailedPrecondition',
  ALREADY_EXISTS: 'AlreadyExists',
  UNIMPLEMENTED: 'Unimplemented',
  NOT_FOUND: 'NotFound',
  PERMISSION_DENIED: 'PermissionDenied',
  UNKNOWN: 'Unknown',
  UNAVAILABLE: 'Unavailable',
  RESOURCE_EXHAUSTED: 'ResourceExhausted',
} as const

/** An error of a Swarm manager, with gRPC's prefix: `rpc error: code = … desc = …`. */
export function managerRefusal(code: keyof typeof GRPC_NAMES, message: string): CodedError {
  return new CodedError(code, `rpc error: code = ${GRPC_NAMES[code]} desc = ${message}`)
}

export function invalidArgument(message: string): CodedError {
  return managerRefusal('INVALID_ARGUMENT', message)
}

/** Removes gRPC's prefix from an error message that is embedded in another message. */
export function withoutGrpcPrefix(message: string): string {
  return message.replace(/^rpc error: code = \w+ desc = /, '')
}
