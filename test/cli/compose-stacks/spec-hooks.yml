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
    post_start:
      - command: ./warm-cache
        user: root
        privileged: true
        working_dir: /app
        environment: [VERBOSE=1]
        x-timeout: 1m
    pre_stop:
      - command: ./finish-jobs
        user: root
        privileged: true
        working_dir: /app
        environment: {VERBOSE: "1"}
        x-timeout: 2m
