// `/swarmd/backups`: the repository for the cluster's backups, its runs and its snapshots.

import type { PasswordRequest } from '../../../../api/backups/json.ts'
import { flag, object } from '../../../../api/validation/decode.ts'
import { changePassword, passwordJson } from '../../../../manager/control/backups/change-password.ts'
import { foldersJson } from '../../../../manager/control/backups/folders.ts'
import { requestRun, runsJson } from '../../../../manager/control/backups/runs.ts'
import { removeRepository, setRepository } from '../../../../manager/control/backups/set-repository.ts'
import { snapshotsJson } from '../../../../manager/control/backups/snapshots.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { decodeJson, flagParameter, parameter, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

const FOR_ADMINS = { action: 'administer', object: 'backup' } as const
/** for requests that start restic several times */
const WITH_RESTIC = { ...FOR_ADMINS, isSlow: true } as const

/** The handler checks both values, with messages that repeat no secret. */
const repositoryDecoder = object<{ readonly Access?: unknown; readonly Keys?: unknown }>({
  Access: (value) => value,
  Keys: (value) => value,
})

const passwordDecoder = object<Readonly<Partial<Record<keyof PasswordRequest, unknown>>>>({
  Password: (value) => value,
  NewPassword: (value) => value,
  Keys: (value) => value,
  Replaces: (value) => value,
})

const repairDecoder = object<{ readonly Forget?: boolean }>({ Forget: flag })

export function repositoryRoutes(server: ServerContext<VolumeAccess>): readonly Route[] {
  return [
    leaderRoute(
      'POST',
      '/swarmd/backups/repository',
      {
        ...WITH_RESTIC,
        purpose: 'Opens or creates the repository for backups, stores it, and tries it from every node.',
        body: 'RepositoryRequest',
        answer: 'RepositoryJson',
      },
      async (call, state) => {
        const request = decodeJson(call, repositoryDecoder)
        sendJson(call, 200, await setRepository(maintenanceOf(server, state, call), request))
      },
    ),
    leaderRoute(
      'DELETE',
      '/swarmd/backups/repository',
      {
        ...FOR_ADMINS,
        purpose: 'Stops using the repository, which stays as it is. Lists the nodes that still have local copies.',
        answer: 'NodeProblemJson[]',
      },
      async (call, state) => sendJson(call, 200, await removeRepository(maintenanceOf(server, state, call))),
    ),
    leaderRoute(
      'GET',
      '/swarmd/backups/folders',
      {
        ...FOR_ADMINS,
        isSlow: true,
        purpose: 'Measures the folders and files of nodes that backups include, or will include after an upgrade.',
        answer: 'FolderJson[]',
      },
      async (call, state) => sendJson(call, 200, await foldersJson(maintenanceOf(server, state, call))),
    ),
    leaderRoute(
      'GET',
      '/swarmd/backups/password',
      {
        ...FOR_ADMINS,
        recorded: true,
        purpose: "Returns the key of the stored states and the earlier passwords, sealed with the user's password.",
        answer: 'PasswordJson',
      },
      async (call, { view }) => sendJson(call, 200, passwordJson(view)),
    ),
    leaderRoute(
      'POST',
      '/swarmd/backups/password',
      {
        ...WITH_RESTIC,
        purpose: "Changes the backups' password. A run completes the change.",
        body: 'PasswordRequest',
        answer: 'PasswordChangeJson',
      },
      async (call, state) => {
        const request = decodeJson(call, passwordDecoder)
        sendJson(call, 201, await changePassword(maintenanceOf(server, state, call), request))
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/backups/repair',
      { ...FOR_ADMINS, purpose: 'Asks for a run that repairs the repository.', body: '{ Forget }', answer: '{ ID }' },
      async (call, state) => {
        const forgets = decodeJson(call, repairDecoder).Forget === true
        sendJson(call, 201, { ID: await requestRun(controlOf(server, state, call), { forgets }) })
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/backups/runs/create',
      { ...FOR_ADMINS, purpose: 'Asks for a run that backs up everything.', answer: '{ ID }' },
      async (call, state) => sendJson(call, 201, { ID: await requestRun(controlOf(server, state, call)) }),
    ),
    leaderRoute(
      'GET',
      '/swarmd/backups/runs',
      {
        ...FOR_ADMINS,
        purpose: 'Returns the current or last run, and the id of one that was asked for.',
        answer: 'RunsJson',
      },
      async (call, { view }) => sendJson(call, 200, runsJson(view)),
    ),
    leaderRoute(
      'GET',
      '/swarmd/backups/snapshots',
      {
        ...WITH_RESTIC,
        action: 'deploy',
        purpose:
          'Lists the snapshots, or those of the stack or volume `name`. For an admin, `others=1` adds other clusters. `unreadable=1` adds `{ ID, Kind: "unreadable" }` for each damaged one.',
        answer: 'SnapshotJson[]',
      },
      async (call, state) => {
        const context = maintenanceOf(server, state, call)
        const { snapshots, unreadable } = await snapshotsJson(
          context,
          parameter(call, 'name'),
          flagParameter(call, 'others'),
        )
        sendJson(call, 200, [...snapshots, ...(flagParameter(call, 'unreadable') ? unreadable : [])])
      },
    ),
  ]
}
