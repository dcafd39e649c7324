# The tests that take too long for each commit.
name: scheduled
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        share: [1, 2, 3, 4, 5]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The previous release is built from the history.
          fetch-depth: 0
      - run: rustup target add aarch64-unknown-linux-musl x86_64-pc-windows-gnu aarch64-apple-darwin
      - name: Run as root, because the lab creates namespaces and engines
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME
          env "PATH=$PATH" CARGO_INCREMENTAL=0 cargo xtask test --require-lab --all --share ${{ matrix.share }}
  search:
    strategy:
      fail-fast: false
      matrix:
        command:
          - cargo run --profile search --package incidents -- search 1 10000
          - cargo xtask fuzz db --seconds 600
          - PROPTEST_CASES=12000 cargo test --workspace --test saved_logs
          - RECOVERY_SEEDS=100000 cargo test --package recovery --lib simulation
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: ${{ matrix.command }}
  upstream-etcd:
    # Current Kubernetes ships these, but the distributions from which the labs take etcd do not.
    strategy:
      fail-fast: false
      matrix:
        # The scripts that mix two releases need the other one.
        include:
          - { version: v3.6.18, other: v3.7.5 }
          - { version: v3.7.5, other: v3.6.18 }
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Download etcd
        working-directory: ${{ runner.temp }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          for version in ${{ matrix.version }} ${{ matrix.other }}; do
            archive="etcd-$version-linux-amd64.tar.gz"
            gh release download "$version" --repo etcd-io/etcd --pattern "$archive" --pattern SHA256SUMS --clobber
            sha256sum --check --ignore-missing SHA256SUMS
            sudo tar --no-same-owner -xzf "$archive" -C /opt
          done
      - name: Run the incidents
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME
          env "PATH=$PATH" CARGO_INCREMENTAL=0
          LAB_ETCD_DIR=/opt/etcd-${{ matrix.version }}-linux-amd64:/opt/etcd-${{ matrix.other }}-linux-amd64
          cargo xtask test --require-lab --all --share all scripts::on_systemd
  talos:
    # The other jobs use a stand-in for the nodes. A node in Docker cannot be reset, so this covers no repair.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Start a cluster of the current release
        working-directory: ${{ runner.temp }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download --repo siderolabs/talos --pattern talosctl-linux-amd64 --pattern sha256sum.txt
          sha256sum --check --ignore-missing sha256sum.txt
          sudo install talosctl-linux-amd64 /usr/local/bin/talosctl
          sudo modprobe br_netfilter
          talosctl cluster create docker
          for role in reader operator admin; do
            talosctl --nodes 10.5.0.2 config new --roles "os:$role" "$role"
            talosctl --talosconfig "$role" config endpoint 10.5.0.2
          done
      - run: cargo build --locked --package kubectl-etcd-health --package kubectl-etcd-replace
      - name: Check it with each role
        working-directory: ${{ runner.temp }}
        run: |
          PATH="$GITHUB_WORKSPACE/target/debug:$PATH"
          for role in reader operator admin; do
            kubectl etcd-health --talosconfig "$role" | tee report
            grep --extended-regexp '^(HEALTHY|WARNING)' report
          done
          for role in operator admin; do
            kubectl etcd-health top --talosconfig "$role" | grep pods
            kubectl etcd-replace snapshot "$role.db" --talosconfig "$role"
            kubectl etcd-health db "$role.db"
          done
          kubectl etcd-replace node talos-default-controlplane-1 --dry-run --talosconfig admin -o json |
            jq --exit-status '.process_text == "Running"'
  rancher:
    # No distribution packages these, so the other jobs use stand-ins.
    strategy:
      fail-fast: false
      matrix:
        include:
          - { program: k3s, repository: k3s-io/k3s, asset: k3s, variable: LAB_K3S_BINARY }
          - { program: rke2, repository: rancher/rke2, asset: rke2.linux-amd64, variable: LAB_RKE2_BINARY }
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Install the current release
        working-directory: ${{ runner.temp }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download --repo ${{ matrix.repository }} --pattern ${{ matrix.asset }} --pattern sha256sum-amd64.txt
          sha256sum --check --ignore-missing sha256sum-amd64.txt
          sudo install -D ${{ matrix.asset }} /opt/rancher/${{ matrix.program }}
      - name: Run its tests
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME
          env "PATH=$PATH" CARGO_INCREMENTAL=0 ${{ matrix.variable }}=/opt/rancher/${{ matrix.program }}
          cargo xtask test --require-lab --all --test-threads 1 -E 'test(/^services::.*${{ matrix.program }}/)'
