// How a user runs docker on his own machine while his shell points at a cluster.

/** The context `default` follows DOCKER_HOST, so the variable must go too. */
export const LOCAL_DOCKER: string = 'env -u DOCKER_HOST docker --context default'
