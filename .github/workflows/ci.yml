# The same command that a developer runs; nothing is checked here that cannot be run by hand.
name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: A real krew for the tests, held against the checksum of krew's own index
        env:
          VERSION: v0.5.0
          SHA256: 5d5a221fffdf331d1c5c68d9917530ecd102e0def5b5a6d62eeed1c404efb28a
        run: |
          cd "$RUNNER_TEMP"
          curl --fail --silent --show-error --location --retry 3 --output krew.tar.gz \
            "https://github.com/kubernetes-sigs/krew/releases/download/$VERSION/krew-linux_amd64.tar.gz"
          echo "$SHA256  krew.tar.gz" | sha256sum --check --strict
          tar -xzf krew.tar.gz ./krew-linux_amd64
          echo "KREW=$PWD/krew-linux_amd64" >> "$GITHUB_ENV"
      - name: The checks and tests of each commit, as root because the lab makes namespaces and engines
        # sudo has a PATH of its own (secure_path), whatever it is told to preserve.
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME,KREW
          env "PATH=$PATH" .ci/run
  reproducible:
    uses: ./.github/workflows/reproducible.yml
  cargo-install:
    # The README's own lines, on a machine that has nothing of ours.
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: cargo install --locked --path plugins/kubectl-etcd-health --debug
      - run: cargo install --locked --path plugins/docker-inspect-run --debug
      - run: kubectl-etcd_health --version && docker-inspect-run --version
  every-target:
    # What a release is built for, as a developer checks it.
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: >-
          rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
          x86_64-apple-darwin aarch64-apple-darwin x86_64-pc-windows-gnu
      - run: cargo xtask check-targets --all
  macos:
    # The lab needs Linux, so only the quick tests run here.
    runs-on: macos-15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
      - run: cargo test --locked --no-fail-fast
  windows:
    runs-on: windows-2025
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: cargo check --locked -p kubectl-etcd-health -p kubectl-etcd-replace -p docker-inspect-run
