// Reads from the specs whether a database server may serve only a Unix socket. Its configuration file could say so too, unseen.

import { isWithin, overlaps } from '../mounts/bind-sources.ts'
import type { Container } from './guess.ts'

/** With these options, PostgreSQL and MySQL open no port to other containers. */
const WITHOUT_PORT =
  /listen[_-]addresses=['"]?(localhost|127\.0\.0\.1)?['"]?(\s|$)|--skip[_-]networking(=(1|on|true))?(\s|$)|--bind[_-]address=(localhost|127\.)/i
/** The official images read their first data here, so a mount at this place holds no socket. */
const INIT_FOLDER = '/docker-entrypoint-initdb.d'
const SOCKET_FOLDER = /^(\/var)?\/run\/(postgresql|mysqld)\/?$/
/** The schemes of URLs that lead to a TCP port. Others may name a folder, as in `file://db/migrations`, or use UDP. */
const TCP_SCHEME =
  /^(postgres|pgx|ecto|mysql|mariadb|sqlserver|mssql|mongodb|clickhouse|redis|valkey|amqp|nats|http|grpc|tcp)/

export function isTcpScheme(scheme: string): boolean {
  return TCP_SCHEME.test(scheme)
}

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
