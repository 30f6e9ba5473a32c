# A database that survives the loss of its node, with a nightly backup by restic.
#
#   RESTIC_REPOSITORY=rest:https://backup.example.com/shop swarmctl stack deploy -c compose-examples/database.yml shop
#   swarmctl volume ls
#
# Replace files/password.txt first. Without RESTIC_REPOSITORY, the backups go to a volume of a manager. BACKUP_AT is the hour (UTC), and
# `swarmctl job run shop_backup` makes a backup now. To restore, scale shop_db to 0 and run:
#
#   restic dump latest /data.tar | swarmctl volume restore shop_data
services:
  db:
    image: ${DB_IMAGE:-postgres:17}
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      interval: 5s
      start_period: 5m

  backup:
    image: ${RESTIC_IMAGE:-restic/restic}
    init: true
    depends_on:
      db: {condition: service_healthy}
    entrypoint: [sh, -ec]
    # The archive is saved first, so that restic never stores one that was cut off.
    command:
      - |
        command -v curl || apk add curl
        restic cat config >/dev/null || restic init
        curl -fsS --unix-socket /var/run/docker.sock -o /data.tar "http://swarmd/swarmd/volumes/$$VOLUME/archive"
        restic backup --host "$$VOLUME" /data.tar
        restic forget --host "$$VOLUME" --keep-daily 7 --keep-weekly 8 --prune
        rm /data.tar
    environment:
      VOLUME: '{{index .Service.Labels "com.docker.stack.namespace"}}_data'
      RESTIC_REPOSITORY: ${RESTIC_REPOSITORY:-/backups}
      RESTIC_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "backups:/backups"]
    deploy:
      mode: replicated-job
      labels:
        io.swarmctl.schedule: 0 ${BACKUP_AT:-3} * * *
        io.swarmctl.schedule.timeout: 6h
      placement:
        constraints: [node.role == manager]

volumes:
  data:
    labels:
      io.swarmctl.copies: "1"
      io.swarmctl.copy-every: 5m
      io.swarmctl.copy-hook: psql -U postgres -c CHECKPOINT
  backups:

secrets:
  password:
    file: files/password.txt
