// The label that names the node of all ports of a service (api/projects/limited-ports.ts). The page reads it too, so it has no imports.

export const PUBLISH_ON_LABEL = 'io.swarmctl.publish-on'
/** The value that names no node. */
export const EVERY_NODE = 'every-node'
