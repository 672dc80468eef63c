name: Set up
description: Installs the required toolchains, and restores the build cache of the calling job.
inputs:
  gcc:
    description: Whether to install GCC 16 on Linux. Packages are built with the runner's compiler.
    default: "true"
  cache:
    description: Whether to reuse compiled dependencies. Releases build without them.
    default: "true"
  cache-key:
    description: Separates the caches of a job's matrix entries that build different things.
    default: ""
  integration:
    description: Whether to install the servers and clients of the integration tests.
    default: "false"
runs:
  using: composite
  steps:
    - name: Free disk space for the build
      if: runner.environment == 'github-hosted' && runner.os == 'Linux'
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
    - name: Read the required versions
      id: versions
      shell: bash
      run: |
        {
          sed -nE 's/^rust-version = "([0-9.]+)".*/rust=\1/p' Cargo.toml
          sed -nE 's/^requires-python = ">=([0-9.]+)".*/python=\1/p' python/pyproject.toml
          sed -nE 's/.*"node": ">=([0-9.]+)".*/node=\1/p' core/console/ui/package.json
          sed -nE 's/.*<maven.compiler.release>([0-9.]+).*/java=\1/p' tests/tools/pom.xml
        } >>"$GITHUB_OUTPUT"
    - name: Install Rust
      shell: bash
      env:
        RUST: ${{ steps.versions.outputs.rust }}
      run: |
        rustup toolchain install "$RUST" --profile minimal --component clippy,rustfmt
        {
          echo "RUSTUP_TOOLCHAIN=$RUST"
          echo "RUSTUP_HOME=$HOME/.rustup"
          echo "CARGO_INCREMENTAL=0"
          echo "CARGO_TARGET_DIR=$GITHUB_WORKSPACE/target"
        } >>"$GITHUB_ENV"
    - uses: actions/setup-go@v7
      with:
        go-version-file: go/go.mod
        cache: ${{ inputs.cache }}
        cache-dependency-path: "**/go.sum"
    - uses: actions/setup-python@v7
      with:
        python-version: ${{ steps.versions.outputs.python }}
    - uses: actions/setup-node@v7
      with:
        node-version: ${{ steps.versions.outputs.node }}
    - uses: mamba-org/setup-micromamba@v3
      if: runner.os == 'Linux'
      with:
        init-shell: none
    - name: Install GCC
      if: inputs.gcc == 'true' && runner.os == 'Linux'
      shell: bash
      run: |
        gcc=$RUNNER_TEMP/gcc
        platform=linux-$(uname -m | sed s/x86_64/64/)
        micromamba create -y -q -p "$gcc" --override-channels -c conda-forge \
          "gxx_impl_$platform=16"
        # These wrappers make it use the runner's headers and libraries.
        mkdir "$gcc/wrappers"
        for name in cc c++ gcc g++; do
          printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' \
            "$gcc/bin/$(uname -m)-conda-linux-gnu-$name" >"$gcc/wrappers/$name"
        done
        chmod +x "$gcc"/wrappers/*
        echo "$gcc/wrappers" >>"$GITHUB_PATH"
    - uses: Swatinem/rust-cache@v2
      if: inputs.cache == 'true'
      with:
        key: ${{ inputs.cache-key }}
    - uses: actions/setup-java@v6
      if: inputs.integration == 'true'
      with:
        distribution: temurin
        java-version: ${{ steps.versions.outputs.java }}
    - name: Install Maven with the runner's older one
      if: inputs.integration == 'true'
      shell: bash
      env:
        MAVEN: 3.10.3
      run: |
        mvn -B -q -f tests/tools/pom.xml dependency:copy -DoutputDirectory="$RUNNER_TEMP" \
          -Dartifact="org.apache.maven:apache-maven:$MAVEN:tar.gz:bin"
        tar -C "$RUNNER_TEMP" -xzf "$RUNNER_TEMP/apache-maven-$MAVEN-bin.tar.gz"
        echo "$RUNNER_TEMP/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
    - name: Install the tools of the integration tests
      if: inputs.integration == 'true'
      shell: bash
      run: .github/as-root .ci/install
