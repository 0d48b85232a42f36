# A nightly search of seeds on four machines. Save it as .github/workflows/seeds.yml.
#
# Until Ringtail is published, the directory that your replace directive names must exist on the runner.
# This workflow assumes that it is a git submodule. In GitLab CI, the shard is $CI_NODE_INDEX/$CI_NODE_TOTAL.
name: seeds
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v5
        with:
          submodules: true
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - name: Search
        env:
          SHARD: ${{ matrix.shard }}
        run: >-
          go tool ringtail sim test ./orders -run '^TestOrder$' -timeout=45m
          -sim.for=30m -sim.shard="$SHARD/4" -sim.dir="$PWD/failures"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures-${{ matrix.shard }}
          path: failures
