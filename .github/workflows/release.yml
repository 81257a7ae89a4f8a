name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: The tag names the version of the package, which the changelog has with a date
        run: |
          version=$(jq --raw-output .version package.json)
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "The tag is $GITHUB_REF_NAME, but package.json has $version."; exit 1; }
          grep --quiet "^## $version (20" CHANGELOG.md || { echo "CHANGELOG.md has no dated section for $version."; exit 1; }

  gate:
    needs: version
    uses: ./.github/workflows/ci.yml

  # This job runs the scripts of dependencies, so it has no right to write.
  build:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - run: npm ci
      - name: Build the package and the image, and start each once
        run: |
          version=${GITHUB_REF_NAME#v}
          out=$RUNNER_TEMP/release
          mkdir "$out"
          npm pack --pack-destination "$out"
          npm install --global --prefix "$RUNNER_TEMP/trial" "$out/flotilla-$version.tgz"
          "$RUNNER_TEMP/trial/bin/flotilla" --version | grep --fixed-strings "$version"
          docker build --tag "flotilla:$version" .
          docker run --rm "flotilla:$version" --version | grep --fixed-strings "$version"
          docker save "flotilla:$version" | gzip > "$out/flotilla-$version-image-amd64.tar.gz"
          (cd "$out" && sha256sum flotilla-* > SHA256SUMS)
          awk -v version="$version" '$1 == "##" { isWanted = $2 == version; next } isWanted' CHANGELOG.md |
            sed "s#](docs/#]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/#g" > "$out/notes.md"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: ${{ runner.temp }}/release
          if-no-files-found: error

  publish:
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md flotilla-* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
