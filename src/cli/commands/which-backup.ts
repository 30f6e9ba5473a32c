// Help text that compares the backup and restore commands.

export const WHICH_BACKUP = `  swarmctl backup init      # the usual way: daily backups of everything
  swarmctl volume backup    # one volume, once, as a tar archive
  swarmctl swarm backup     # only the cluster state, once, as a file`

export const WHICH_RESTORE = `  swarmctl backup restore              # data, from the daily backups
  swarmctl backup recover              # all machines, from the daily backups
  swarmctl stack rollback              # an earlier release, without its data
  swarmctl volume restore              # a file of "volume backup"
  swarmctl stack restore               # one stack in a file of "swarm backup"
  swarmctl swarm init --from-backup    # all in a file of "swarm backup"`
