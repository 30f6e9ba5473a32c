// The command that reaches the local Docker Engine from a shell that points at a cluster.

/** The context `default` uses DOCKER_HOST, so the variable must be unset too. */
export const LOCAL_DOCKER: string = 'env -u DOCKER_HOST docker --context default'
