services:
  app:
    image: app
    pre_start:
      - command: ./migrate --to latest
        user: migrator
        working_dir: /app
        environment: [VERBOSE=1]
        x-timeout: 30m
      - image: tool
        privileged: true
        per_replica: true
