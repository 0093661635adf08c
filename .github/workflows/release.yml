# A tag publishes; a start by hand is a dry run. docs/contributing/releases.md lists the variables and secrets.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
concurrency: release
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  rest:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: ./.github/actions/prepare
      - run: .ci/run rest
  archive:
    strategy:
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - name: Require that the pinned package has the official binary of Node.js
        run: |
          version=$(node -p 'require("./scripts/build/node-release.json").version') arch=$(node -p process.arch)
          cd "$RUNNER_TEMP"
          curl -fsS "https://nodejs.org/dist/v$version/node-v$version-linux-$arch.tar.gz" | tar -xz
          tar -xzf "$(npm pack --silent "node-linux-$arch@$version")"
          cmp "node-v$version-linux-$arch/bin/node" package/bin/node
      - run: npm run test:all -- scripts/archive
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    permissions:
      actions: read
    steps:
      - name: Require a green nightly run of this commit
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          result=$(gh run list --workflow nightly.yml --commit "$GITHUB_SHA" --status completed --limit 1 --json conclusion --jq '.[0].conclusion')
          if [ "$result" != success ]; then
            echo "::error::The last nightly run of this commit is ${result:-missing}. Run: gh workflow run nightly.yml --ref $GITHUB_REF_NAME"
            exit 1
          fi
  publish:
    needs: [test, rest, archive, nightly]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    permissions:
      contents: write
      # npm signs the provenance of the packages with this token.
      id-token: write
    env:
      NPM_REGISTRY: ${{ vars.NPM_REGISTRY }}
      IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
      CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
        with:
          platforms: arm64
      - name: Create a builder for several platforms
        run: docker buildx create --use
      - name: Install exactly the packages of the lock files
        run: for folder in . scripts services/ledger/contracts; do (cd "$folder" && npm ci --ignore-scripts); done
      - name: Dry run
        run: npm run release:publish
      - name: Publish
        if: github.event_name == 'push'
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          npm_host=${NPM_REGISTRY#*://} chart_host=${CHART_REPOSITORY#oci://}
          echo "//${npm_host%/}/:_authToken=\${NPM_TOKEN}" >> ~/.npmrc
          docker login "${IMAGE_REPOSITORY%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
          helm registry login "${chart_host%%/*}" --username "$REGISTRY_USER" --password-stdin <<< "$REGISTRY_PASSWORD"
          npm run release:publish -- --push "$GITHUB_REF_NAME"
      - name: Attach the archives for servers
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          IS_CANDIDATE: ${{ contains(github.ref_name, '-') }}
        working-directory: dist/server
        run: |
          sha256sum -- *.tar.gz > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" ./*.tar.gz SHA256SUMS --verify-tag --prerelease="$IS_CANDIDATE" --notes "See CHANGELOG.md."
