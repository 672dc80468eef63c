# A tag such as v0.4.0 tests and builds the packages, pushes the image, and drafts a release.
# A manual run only tests and builds. packaging/README.md has the remaining steps.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
      - name: Check that the tag matches the sources
        if: github.event_name == 'push'
        run: |
          grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -Fx "## ${GITHUB_REF_NAME#v}" CHANGELOG.md

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  test-release:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: ./.github/actions/setup
        with:
          cache: "false"
          integration: "true"
      - run: |
          sudo apt-get update
          sudo apt-get install -y valgrind gcc-aarch64-linux-gnu qemu-user-static
      - run: .github/as-root make test-release

  wheels:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      matrix:
        arch: [x86_64, aarch64]
        libc: [gnu, musl]
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          cache: "false"
          gcc: "false"
      - run: packaging/wheels.sh build/wheels ${{ matrix.arch }}-unknown-linux-${{ matrix.libc }}
      - name: Install the wheel that this runner can load
        if: matrix.arch == 'x86_64' && matrix.libc == 'gnu'
        run: pip install --no-index build/wheels/*abi3*.whl && wellhead --version
      - name: Keep only one source distribution
        if: strategy.job-index != 0
        run: rm build/wheels/*.tar.gz
      - uses: actions/upload-artifact@v7
        with:
          name: dist-wheels-${{ matrix.arch }}-${{ matrix.libc }}
          path: build/wheels/*
          if-no-files-found: error

  wheels-macos:
    needs: version
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel]
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          cache: "false"
      - run: packaging/wheels.sh build/wheels native
      - run: pip install --no-index build/wheels/*.whl && wellhead --version
      - uses: actions/upload-artifact@v7
        with:
          name: dist-wheels-${{ matrix.runner }}
          path: build/wheels/*.whl
          if-no-files-found: error

  packages:
    needs: version
    # The runner's glibc, 2.35, is the oldest on which the tarball and the .deb run.
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-22.04-arm' || 'ubuntu-22.04' }}
    timeout-minutes: 120
    strategy:
      matrix:
        arch: [amd64, arm64]
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
        with:
          cache: "false"
          gcc: "false"
      - run: make package
      - name: Build the image, and check that it can write to its volume
        run: |
          docker build --tag "wellhead:$ARCH" build/package/image
          .github/test-image "wellhead:$ARCH"
          docker save --output "build/$ARCH.tar" "wellhead:$ARCH"
      - uses: actions/upload-artifact@v7
        with:
          name: dist-packages-${{ matrix.arch }}
          path: |
            build/package/*.tar.gz
            build/package/*.deb
          if-no-files-found: error
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.arch }}
          path: build/${{ matrix.arch }}.tar
          if-no-files-found: error

  publish:
    if: github.event_name == 'push'
    needs: [ci, test-release, wheels, wheels-macos, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: dist-*
          path: build/dist
          merge-multiple: true
      - uses: actions/download-artifact@v8
        with:
          pattern: image-*
          path: build/images
          merge-multiple: true
      - name: Push the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for arch in amd64 arm64; do
            docker load --input "build/images/$arch.tar"
            docker tag "wellhead:$arch" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Draft the release
        run: |
          version=${GITHUB_REF_NAME#v}
          (cd build/dist && sha256sum wellhead* >SHA256SUMS)
          awk -v v="$version" '/^## / { on = $2 == v; next } on' CHANGELOG.md >build/notes.md
          gh release create "$GITHUB_REF_NAME" build/dist/* --draft --verify-tag \
            --title "Wellhead $version" --notes-file build/notes.md
