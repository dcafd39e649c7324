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
        # A test compares this list with the soak entries. `slow-members` needs cgroup v1, which the runners lack.
        task:
          - test --require-lab --all
          - soak inspect-round-trips
          - soak helper-arm64
          - soak simulation
          - soak replace-crashes
          - soak ssh-drops
          - soak ssh-settings
          - soak k3s-never-ready
          - soak service-power-cuts
          - soak replace-outages
          - soak recover-cases
          - soak recover-kubeadm
          - soak recover-salvage
          - soak salvage-evidence
          - soak salvage-damage
          - soak recover-kills
          - soak recover-rounds
          - soak incidents
          - soak incident-search
          - soak recover-histories
          - soak faults-3.5
          - soak statefulsets
          - soak released-runs
          - soak released-runs-kubeadm
          - soak replace-pairs
          - soak kubeadm-requests
          - soak kubeadm-steps
          - soak kubeadm-ssh-drops
          - soak kubeadm-faults
          - soak kubeadm-outages
          - soak kubeadm-waits
          - soak maintenance
          - soak maintenance-kubeadm
          - soak maintenance-quota
          - soak full-quota
          - soak maintenance-pauses
          - soak kubeadm-shrink
          - soak kubeadm-node-gone
          - soak procedures
          - soak procedures-kubeadm
          - soak repair-pairs
          - soak repair-kubeadm
          - soak manual-procedures
          - soak workstations
          - soak logs-fuzz
          - soak db-fuzz
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The released commits are built from the history.
          fetch-depth: 0
      - if: matrix.task == 'soak helper-arm64' || matrix.task == 'soak workstations'
        run: rustup target add aarch64-unknown-linux-musl x86_64-pc-windows-gnu aarch64-apple-darwin
      - name: Run as root, because the lab creates namespaces and engines
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME
          env "PATH=$PATH" CARGO_INCREMENTAL=0 cargo xtask ${{ matrix.task }}
  upstream-etcd:
    # Current Kubernetes ships these, but the distributions from which the labs take etcd do not.
    strategy:
      fail-fast: false
      matrix:
        version: [v3.6.14, v3.7.1]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      RELEASE: etcd-${{ matrix.version }}-linux-amd64
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Download etcd
        working-directory: ${{ runner.temp }}
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download ${{ matrix.version }} --repo etcd-io/etcd --pattern "$RELEASE.tar.gz" --pattern SHA256SUMS
          sha256sum --check --ignore-missing SHA256SUMS
          sudo tar --no-same-owner -xzf "$RELEASE.tar.gz" -C /opt
      - name: Run the incidents
        run: >-
          sudo --preserve-env=HOME,CARGO_HOME,RUSTUP_HOME
          env "PATH=$PATH" CARGO_INCREMENTAL=0 "LAB_ETCD_DIR=/opt/$RELEASE" cargo xtask soak incidents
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
          sh -c 'cargo xtask setup && cargo test --workspace --features lab --test etcd_services -- --test-threads 1 ${{ matrix.program }}'
