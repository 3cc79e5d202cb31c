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
      - name: Install git and the C library's headers
        run: apt-get update -qq && apt-get install -y -qq git ca-certificates bzip2 libc6-dev
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install GCC 16, CMake 4.4 and Node.js 26
        # Programs that this GCC links search its prefix first, so it gets no library that Debian should supply.
        run: |
          create() { micromamba create --yes --override-channels --channel conda-forge "$@"; }
          create --prefix /opt/gcc --no-deps gcc_impl_linux-64=16 gxx_impl_linux-64=16 \
            libgcc=16 libgcc-devel_linux-64=16 libstdcxx=16 libstdcxx-devel_linux-64=16 libgomp=16 libsanitizer=16 \
            binutils_impl_linux-64 ld_impl_linux-64
          for name in cc c++ gcc g++; do
            printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "/opt/gcc/bin/x86_64-conda-linux-gnu-$name" >"/usr/local/bin/$name"
            chmod +x "/usr/local/bin/$name"
          done
          for name in gcc-ar gcc-nm gcc-ranlib; do
            ln -s "/opt/gcc/bin/x86_64-conda-linux-gnu-$name" "/usr/local/bin/$name"
          done
          create --prefix /opt/tools cmake=4.4 nodejs=26
          for name in cmake cpack ctest node npm; do
            ln -s "/opt/tools/bin/$name" /usr/local/bin
          done
      - name: Search
        run: |
          git config --global --add safe.directory "$PWD"
          tools/nightly 2 ${{ matrix.part }}
      - name: Keep the report and the findings
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.part }}
          path: |
            build/nightly/report.txt
            build/check/*.log
            build/product
            build/fuzz/corpus/*-*
