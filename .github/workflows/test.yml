# The Makefile decides what runs; see docs/design/testing.md.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The labs need Debian's packages, root and the machine's cgroups.
    container:
      image: node:24-bookworm
      options: --privileged --cgroupns=host --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests read old commits
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test EVERYTHING=1
      - run: make soak FILE=soak/sim-
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures
          path: .build/failures
          include-hidden-files: true
