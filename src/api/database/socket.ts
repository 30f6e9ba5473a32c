// Reads from the specs whether a database server may serve only a Unix socket. Its configuration file could say so too, unseen.

import { isWithin, overlaps } from '../mounts/bind-sources.ts'
import type { Container } from './guess.ts'

/** With these options, PostgreSQL and MySQL open no port to other containers. */
const WITHOUT_PORT =
  /listen[_-]addresses=['"]?(localhost|127\.0\.0\.1)?['"]?(\s|$)|--skip[_-]networking(=(1|on|true))?(\s|$)|--bind[_-]address=(localhost|127\.)/i
/** The official images read their first data here, so a mount at this place holds no socket. */
const INIT_FOLDER = '/docker-entrypoint-initdb.d'
const SOCKET_FOLDER = /^(\/var)?\/run\/(postgresql|mysqld)\/?$/

export function opensNoPort({ Command = [], Args = [] }: Container): boolean {
  return [...Command, ...Args].some((word) => WITHOUT_PORT.test(word))
}

/** Whether the server hands out the usual folder of its socket, or shares another one with the client. */
export function mayServeSocket({ Mounts = [] }: Container, client: Container): boolean {
  const sources = (client.Mounts ?? []).flatMap(({ Source }) => Source || [])
  return Mounts.some(
    ({ Source, Target = '', ReadOnly }) =>
      Source &&
      !ReadOnly &&
      !isWithin(Target, INIT_FOLDER) &&
      (SOCKET_FOLDER.test(Target) || sources.some((source) => overlaps(source, Source))),
  )
}
