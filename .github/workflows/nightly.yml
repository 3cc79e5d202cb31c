# Runs each part of tools/nightly on its own machine. A job on a hosted runner may last six hours.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    strategy:
      fail-fast: false
      matrix:
        part: [seeds, crash-seeds, product-seeds, cluster-seeds, fuzz, timing, soak, arm64]
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: debian:12
      options: --privileged --init  # for FUSE, loop devices and namespaces, and to reap daemons
      volumes:
        - /var/tmp  # the scenarios' disks must not be on overlayfs
    steps:
      - name: Install git
        run: apt-get update -qq && apt-get install -y -qq git ca-certificates
      - uses: actions/checkout@v4
      - name: Search
        run: |
          git config --global --add safe.directory "$PWD"
          tools/nightly 2 ${{ matrix.part }}
      - name: Keep the report and the findings
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: |
            build/nightly/report.txt
            build/check/*.log
            build/product
            build/fuzz/corpus/*-*
