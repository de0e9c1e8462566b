# Runs the steps of .ci/run side by side, for each pull request and each commit on main.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: echo "jobs=$(.ci/run --jobs)" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.steps }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        steps: ${{ fromJSON(needs.plan.outputs.jobs) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # As root on Debian, the steps install what they need.
    container:
      image: rust:1.95.0-bookworm
      # Tests leave killed servers for an init process to reap, and create namespaces.
      options: --init --privileged
    env:
      # The image's own compiler, so that a new lint fails no pull request.
      RUSTUP_TOOLCHAIN: 1.95.0
      STEPS: ${{ matrix.steps }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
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
