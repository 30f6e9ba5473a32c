/** The files of the soak and the release check that every release must pass. Together they may take an hour on two slow cores. */

export const GATE: Readonly<Record<string, readonly string[]>> = {
  'fixed seeds': ['soak/sim-seeds', 'soak/sim-cases', 'soak/sim-past-failures'],
  'killed and frozen processes, cut cables': ['soak/faults'],
  'partitions and clocks that jump': ['soak/consensus'],
  'a loss of power': ['soak/failures/hosts', 'soak/failures/power-cut'],
  'engines that stop or hang, cloned machines': ['soak/failures/half-broken'],
  'full disks': ['soak/failures/full-disk'],
  'damaged files': ['soak/failures/damaged-managers'],
  'a registry that is down': ['soak/images/registry-outage'],
  'updates that fail': ['soak/deployments/failed-updates'],
  'the loss of a node with data': ['soak/volumes'],
  'the loss of the cluster': ['soak/backups/recovery'],
  'true reports of failures': ['soak/monitoring/status'],
  'everyday commands on a database': ['soak/volumes/ledger'],
  'the upgrade from the last release, and back': ['release-check/rolling', 'release-check/upgrade-in-update'],
  'the upgrade from an older release': ['release-check/all-at-once'],
  'every stored format': [
    'release-check/stored-states',
    'release-check/stored-files',
    'release-check/stored-access',
    'release-check/stored-repository',
  ],
  'the packages': ['release-check/packages', 'release-check/systemd'],
}

export function isInGate(source: string): boolean {
  return Object.values(GATE).some((names) => names.some((name) => source === `test/${name}.test.ts`))
}
