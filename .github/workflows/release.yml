# For a tag such as v1.2.3 that passes the checks: attaches the files of .deploy/release to a GitHub
# release, and pushes the image to GitHub's registry.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  check:
    uses: ./.github/workflows/check.yml
  build:
    strategy:
      matrix:
        include:
          - { architecture: amd64, os: ubuntu-24.04 }
          - { architecture: arm64, os: ubuntu-24.04-arm }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 26
      - uses: azure/setup-helm@1a275c3b69536ee54be43f2070a358922e12c8d4 # v4.3.1
        with:
          version: v4.0.0
      - name: Compare the tag with the package's version
        run: |
          version=$(node --print 'require("./package.json").version')
          [[ $GITHUB_REF_NAME == "v$version" ]] || { echo "the tag must be v$version" >&2; exit 1; }
      - run: npm ci --ignore-scripts
      - run: .deploy/release "$RUNNER_TEMP/files" "ghcr.io/${GITHUB_REPOSITORY,,}"
      - run: docker build --file .deploy/Dockerfile --tag quorlet:${{ matrix.architecture }} .
      - name: Test the packages and the image
        run: |
          .ci/check-bare-install "$RUNNER_TEMP"/files/quorlet-[0-9]*.tgz
          sudo apt-get install --yes "$RUNNER_TEMP"/files/*.deb
          /usr/bin/quorlet dev -- /usr/bin/quorlet put greeting hello
          npm run test:containers -- image --image quorlet:${{ matrix.architecture }} --docker-host unix:///var/run/docker.sock
      - name: Test the executable of the archive
        run: |
          tar --extract --file "$RUNNER_TEMP"/files/*.tar.gz --directory "$RUNNER_TEMP"
          sudo env PATH="$PATH" test/executable/run "$RUNNER_TEMP"/quorlet-*-linux-*/quorlet
      - run: docker save --output "$RUNNER_TEMP/files/image.tar" quorlet:${{ matrix.architecture }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: ${{ matrix.architecture }}
          path: ${{ runner.temp }}/files
          retention-days: 7
  # Only this job can write, and it runs no code of the project or its dependencies.
  publish:
    needs: [check, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
      - name: Collect the files
        run: |
          for architecture in amd64 arm64; do (cd "$architecture" && sha256sum --check SHA256SUMS); done
          mkdir files
          cp amd64/quorlet* arm64/*.{deb,tar.gz} files
          cd files
          sha256sum quorlet* >SHA256SUMS
      - name: Push the image
        run: |
          repository=ghcr.io/${GITHUB_REPOSITORY,,}
          image=$repository:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "$architecture/image.tar"
            docker tag "quorlet:$architecture" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Create the release
        run: |
          notes=$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/src/docs/reference/upgrades.md
          gh release create "$GITHUB_REF_NAME" files/* --verify-tag --title "Quorlet ${GITHUB_REF_NAME#v}" \
            --notes "The image is \`ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}\`. Before you upgrade, read the [upgrade notes]($notes)."
