name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    with:
      full: true

  packages:
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The binaries need at least the glibc of the system that builds them.
    container:
      image: rust:1.95-bookworm
      options: --init
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      # The script dates the files by the last commit, and the checkout belongs to another user.
      - run: git config --global --add safe.directory "$PWD"
      - run: node/deploy/package --output packages
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: packages
          if-no-files-found: error

  clients:
    needs: test
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: windows-2025, platform: windows-x86_64, binary: shoal.exe }
          - { runner: macos-15, platform: macos-aarch64, binary: shoal }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # These clients are previews. One that fails is left out of the release.
    continue-on-error: true
    env:
      # The Windows runner has no assembler for aws-lc.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: cargo test --locked --profile dist --package 'cli*' --lib --bins
      - run: cargo build --locked --profile dist --package cli
      - name: Pack the client
        env:
          PLATFORM: ${{ matrix.platform }}
          BINARY: ${{ matrix.binary }}
        run: |
          name=shoal-client-${GITHUB_REF_NAME#v}-$PLATFORM
          mkdir "$name" packages
          cp "target/dist/$BINARY" LICENSE-APACHE LICENSE-MIT "$name"
          "$name/$BINARY" --version
          tar -czf "packages/$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: packages
          if-no-files-found: error

  images:
    needs: packages
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, architecture: amd64 }
          - { runner: ubuntu-24.04-arm, architecture: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build and push the image
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCHITECTURE
          docker build --file node/deploy/docker/Dockerfile --tag "$image" .
          docker run --rm --entrypoint shoald "$image" --version
          docker push "$image"

  publish:
    needs: [images, clients]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Publish the image and the packages
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq -er .digest)
          sha256sum -- *.deb *.tar.gz >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Shoal ${GITHUB_REF_NAME#v}" \
            --notes "Container image: $image@$digest" -- *.deb *.tar.gz SHA256SUMS
