# A tag vX.Y.Z makes a release. `cargo xtask dist` does the work, here as by hand: it builds, packs,
# and writes container images, checksums, bills of materials, krew manifests and krew's index.
name: release
on:
  push:
    tags: ["v*.*.*"]
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      # Archives and manifests take their version from Cargo.toml, their address from the tag.
      - name: The tag names the version that Cargo.toml and the changelog have
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -qxF "version = \"$version\"" Cargo.toml ||
            { echo "::error::Cargo.toml does not have version $version"; exit 1; }
          grep -qE "^## ${version//./\\.}, [0-9]{4}-" CHANGELOG.md ||
            { echo "::error::CHANGELOG.md has no dated section of $version"; exit 1; }
      - name: Cargo.toml names this repository as the release location
        run: |
          grep -qxF "repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\"" Cargo.toml ||
            { echo "::error::set repository in Cargo.toml to this repository's URL"; exit 1; }
  build:
    needs: tests
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-musl, packages: musl-tools }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl, packages: musl-tools }
          - { runner: macos-15, target: aarch64-apple-darwin }
          - { runner: macos-15, target: x86_64-apple-darwin }
          - { runner: ubuntu-24.04, target: x86_64-pc-windows-gnu, packages: gcc-mingw-w64-x86-64 }
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - if: matrix.packages
        run: sudo apt-get update && sudo apt-get install --no-install-recommends --yes ${{ matrix.packages }}
      # The helper program is embedded for both architectures, wherever the plugin itself runs.
      - run: rustup target add ${{ matrix.target }} x86_64-unknown-linux-musl aarch64-unknown-linux-musl
      - run: cargo xtask dist --target ${{ matrix.target }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: dist-${{ matrix.target }}
          if-no-files-found: error
          path: |
            target/dist/*.tar.gz
            target/dist/*.oci.tar
            target/dist/*.cdx.json
  tests:
    needs: version
    uses: ./.github/workflows/ci.yml
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: cargo xtask deny --advisories
  collect:
    # Runs the code of dependencies, hence has no right to publish.
    needs: build
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: dist-*
          merge-multiple: true
          path: target/dist
      - run: cargo xtask dist --collect
      - name: Notes, with the compilers that make the same archives again
        run: |
          jq -r '.metadata.properties[0].value' target/dist/*.cdx.json | sort -u > compilers
          { cat CHANGELOG.md; echo; echo "Built with:"; sed 's/^/- /' compilers; } > target/dist/notes.md
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: target/dist
          # krew's index is a git repository.
          include-hidden-files: true
  publish:
    # Has the right to publish, hence runs no code of this repository or its dependencies.
    needs: [collect, advisories]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: dist
      # Signed by the workflow's own identity: docs/development/releasing.md has the commands that check it.
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: dist/SHA256SUMS
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - run: cosign sign-blob --yes --bundle dist/SHA256SUMS.sigstore.json dist/SHA256SUMS
      - name: Release, with everything that was built
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: >-
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md
          dist/*.tar.gz dist/*.oci.tar dist/*.cdx.json dist/SHA256SUMS dist/SHA256SUMS.sigstore.json dist/krew/*.yaml
  index:
    # krew's index, where a token for its repository is set.
    needs: publish
    runs-on: ubuntu-24.04
    env:
      INDEX_TOKEN: ${{ secrets.KREW_INDEX_TOKEN }}
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: dist
      # krew takes the newest commit whatever it had before (`git reset --hard`): no history is kept.
      - if: env.INDEX_TOKEN != ''
        run: >-
          git -C dist/krew-index push --force
          "https://x-access-token:${INDEX_TOKEN}@github.com/${GITHUB_REPOSITORY_OWNER}/krew-index.git" main
