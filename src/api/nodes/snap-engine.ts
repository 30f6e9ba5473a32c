// What users are told about a Docker Engine from a snap. Our units name `docker.service`, which a snap does not have.

export const SNAP_ENGINE =
  'a Docker Engine from a snap, which is not supported: systemd cannot start and stop swarmd in order with it'

export const SNAP_ENGINE_ADVICE =
  'Copy the data of its volumes out of /var/snap/docker, because removing the snap deletes them. Then run "snap remove docker" and "apt-get install docker.io" there.'
