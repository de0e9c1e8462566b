# Makes the files of a release for a tag, tries each of them, and attaches them to a draft release.
# A maintainer publishes the draft, the crates and the image: see "Release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# If a tag is pushed again, only its last run matters.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # A tag's name can contain shell code, so it never appears in a command.
  TAG: ${{ github.ref_name }}

defaults:
  run:
    shell: bash

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check the tag and the changelog
        run: packaging/notes.sh

  build:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The container of ci.yaml. As root on Debian, the scripts install what they need.
    # The Debian package needs the C library of this image, or a newer one.
    container:
      image: rust:1.100.1-bookworm
      # The benchmarks leave servers for an init process to reap, and files.sh installs a small Debian.
      options: --init --privileged
    env:
      # The image's own compiler, instead of the newest. The profile must fit the compiler of the Dockerfile.
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # For helm and Node.js 26, which Debian 12 lacks.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # llvm-tools merges the profile. The checkout belongs to another user, so git refuses it by default.
      - name: Prepare the toolchain and git
        run: |
          rustup component add llvm-tools
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Make the files
        run: packaging/release.sh target/dist/files
      - name: Run or install each file
        run: tests/release/files.sh target/dist/files
      # An artifact loses the modes of its files. That does no harm, because each program is inside an archive.
      - uses: actions/upload-artifact@v7
        with:
          name: files
          path: target/dist/files
          if-no-files-found: error
          # For a second run of this job.
          overwrite: true
      # A maintainer builds the image with it.
      - uses: actions/upload-artifact@v7
        with:
          name: profile
          path: oncegate.profdata
          if-no-files-found: error
          overwrite: true

  # Only this job may write, so it builds nothing and runs none of the files.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: files
          path: target/dist/files
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: packaging/draft.sh target/dist/files
