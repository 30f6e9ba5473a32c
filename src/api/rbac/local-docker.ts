// The command that reaches the local Docker Engine from a shell that points at a cluster.

/** DOCKER_HOST is unset because it would also redirect the context `default`. */
export const LOCAL_DOCKER: string = 'env -u DOCKER_HOST docker --context default'
