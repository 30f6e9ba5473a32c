/** The second line of each bundle defines this constant; see scripts/build-identity.mjs. */
declare const SWARMCTL_BUILD: { readonly version: string; readonly packageVersion: string } | undefined

/**
 * The version of swarmd and swarmctl with its commit, such as `0.4.0+c96d5342`. Builds do not sort by it. Tests and simulators run
 * unbundled code, which has no release version.
 */
export const VERSION: string = typeof SWARMCTL_BUILD === 'object' ? SWARMCTL_BUILD.version : '0.0.0-dev'

/** The version of this build for dpkg and rpm, by which builds sort. */
export const PACKAGE_VERSION: string = typeof SWARMCTL_BUILD === 'object' ? SWARMCTL_BUILD.packageVersion : '0.0.0'
