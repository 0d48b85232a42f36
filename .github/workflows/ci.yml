# The checks are defined in .ci/run, so that they also run on a developer's machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # weekly, because advisories and Go releases appear without a commit
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run needs root on Debian: it installs Debian's packages, and its tests create network
    # namespaces, mounts and XDP programs. --init reaps the orphaned processes of the tests.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the step "api" compares the API with every release
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: golang:1.26-bookworm
    strategy:
      fail-fast: false
      matrix:
        # The modules whose code users run. interop/bugs requires vulnerable versions on purpose.
        module: [., hal/wireguard, capi, examples]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - run: govulncheck ./...
        working-directory: ${{ matrix.module }}
