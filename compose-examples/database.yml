# A database that survives the loss of its node, because another node has a copy of its volume.
#
#   swarmctl stack deploy -c compose-examples/database.yml shop
#   swarmctl volume ls
#
# Replace files/password.txt first. A copy repeats your mistakes, so set up backups too: docs/guides/backup.md.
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

volumes:
  data:
    labels:
      io.swarmctl.copies: "1"
      io.swarmctl.copy-every: 5m
      io.swarmctl.copy-hook: psql -U postgres -c CHECKPOINT

secrets:
  password:
    file: files/password.txt
