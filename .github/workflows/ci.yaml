# Runs the steps of .ci/run side by side, for each pull request and each commit on main.
# Once a week, and when it is started by hand, it runs those of `.ci/run full`, and `.ci/run advisories`.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # .ci/run compares some files with those of the last release.
          fetch-depth: 0
      - id: list
        env:
          LEVEL: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'full' || '' }}
        run: echo "jobs=$(.ci/run --jobs ${LEVEL:+"$LEVEL"})" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.steps }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        steps: ${{ fromJSON(needs.plan.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # As root on Debian, the steps install what they need.
    container:
      image: rust:1.100.1-bookworm
      # Tests leave killed servers for an init process to reap, and create namespaces.
      # Their servers keep data in /dev/shm if it is large enough, because a slow disk makes leases lapse.
      options: --init --privileged --tmpfs /dev/shm:rw,exec,size=9g
    env:
      # The image's own compiler, so that a new lint fails no pull request.
      RUSTUP_TOOLCHAIN: 1.100.1
      STEPS: ${{ matrix.steps }}
      # For the step `elections`. Its larger size needs more disk than a runner has.
      SIZES: 100000
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # For the programs that Debian 12 lacks, such as Node.js 26.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Prepare the toolchain and git
        run: |
          rustup component add clippy rustfmt
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Run the steps
        run: xargs .ci/run <<<"$STEPS"
        shell: bash

  # The one check that a branch rule needs to require.
  passed:
    needs: check
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - run: test '${{ needs.check.result }}' = success
