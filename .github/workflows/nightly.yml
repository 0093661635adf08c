# What takes too long for each change. Each job runs the command in COMMAND, and prints it again if it fails.
name: Nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: nightly
jobs:
  # Each day has 100,000 seeds of its own.
  seed:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      day: ${{ steps.date.outputs.day }}
    steps:
      - id: date
        run: echo "day=$(($(date +%s) / 86400))" >> "$GITHUB_OUTPUT"
  campaign:
    needs: seed
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        name: [simulator, canaries, machine, votes, workers, writers, members, transfers, outages, forgeries, upgrade, fatal, incidents, riders, distances, windows, links, slow, log, differential, histories, churn, work, power]
    env:
      COMMAND: npm run test:long -- ${{ matrix.name }} --from ${{ needs.seed.outputs.day }}00000
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  rest:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      options: --init --privileged
    env:
      COMMAND: .ci/run rest
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: ./.github/actions/prepare
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  long:
    needs: seed
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: node:26-bookworm
      options: --init --privileged
    env:
      # An empty list allows no skipped test.
      COMMAND: >-
        TEST_SEED=${{ needs.seed.outputs.day }} TEST_SKIPS=/dev/null
        PJDFSTEST=.campaign/pjdfstest TEST_IOREDIS_CLONE=.campaign/ioredis
        TEST_REDIS_OM_CLONE=.campaign/redis-om TEST_NODE_REDIS_CLONE=.campaign/node-redis
        npm run test:long -- .test.ts
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: services/redis/test/programs/clients/go.mod
          cache: false
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: redis/ioredis
          ref: v6.0.0
          path: .campaign/ioredis
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: redis/redis-om-node
          ref: fe1eea9072fad7faed69a98b1885f906c46045d6 # 0.4.7
          path: .campaign/redis-om
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: redis/node-redis
          ref: redis@5.8.3
          path: .campaign/node-redis
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: pjd/pjdfstest
          path: .campaign/pjdfstest
      - run: .ci/install large
      # The Python programs of search need this version.
      - run: micromamba create -y -q -p /opt/python -c conda-forge python=3.14 && ln -s /opt/python/bin/python3.14 /usr/local/bin/
      - run: npm install
        working-directory: .campaign/ioredis
      - run: npm install
        working-directory: .campaign/redis-om
      - run: npm install && npm run build
        working-directory: .campaign/node-redis
      - run: autoreconf -ifs && ./configure && make pjdfstest
        working-directory: .campaign/pjdfstest
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  soak:
    needs: seed
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        mode: [crash, byzantine]
    env:
      COMMAND: npm run test:long -- soak --mode ${{ matrix.mode }} --minutes 60 --seed ${{ needs.seed.outputs.day }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      # Every second replica runs on the oldest supported version, and must count the same.
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26.1"
      - run: echo "TEST_OTHER_NODE=$(which node)" >> "$GITHUB_ENV"
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version: stable
          cache: false
      - run: sudo apt-get update && sudo apt-get install -y strace
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
      - if: always()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: soak-${{ matrix.mode }}
          path: .campaign/soak
          include-hidden-files: true
  mutations:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      COMMAND: npm run test:mutations
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  proof:
    needs: seed
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container: node:26-bookworm
    env:
      COMMAND: npm run test:proof -- --mutations --weakenings --seeds 500 --from ${{ needs.seed.outputs.day }}00000
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - run: apt-get update && apt-get install -y --no-install-recommends coq
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  slither:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    env:
      COMMAND: npm run test:slither
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - run: pipx install slither-analyzer==0.11.6
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  # A release needs a green run, so this job covers only the packages that users install. Dependabot watches the others.
  audit:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      COMMAND: npm audit --omit=dev
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: "26"
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  # Quorate uses private interfaces of Node.js (docs/contributing/node-internals.md), and `engines` has no upper limit.
  newest-node:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      COMMAND: npm run test:all -- packages/server/ cluster/protocols cluster/freeze fatal-work/processes
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: latest
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
  suite:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: redis, command: "npm run test:redis" }
          - { name: redis-proxy, command: "npm run test:redis -- --proxy" }
          # On three replicas, one test depends on the speed of the machine.
          - { name: bullmq, command: "npm run test:bullmq -- .campaign/bullmq --replicas 1" }
          - { name: etcd, command: "npm run test:etcd" }
          - { name: etcd-robustness, command: "npm run test:etcd-robustness -- --runs 120" }
          - { name: etcd-robustness-riders, command: "npm run test:etcd-robustness -- --sync-ms 3" }
          - { name: kubernetes, command: "npm run test:kubernetes", containers: true }
          - { name: compose, command: "npm run test:compose", containers: true }
    env:
      COMMAND: ${{ matrix.command }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: ./.github/actions/prepare
      - run: .ci/install ${{ matrix.containers && 'containers' || 'large' }}
        if: matrix.name != 'bullmq'
      - if: startsWith(matrix.name, 'etcd')
        uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version: stable
          cache: false
      - if: matrix.name == 'bullmq'
        uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          repository: taskforcesh/bullmq
          ref: v6.2.0
          path: .campaign/bullmq
      - if: matrix.name == 'bullmq'
        run: yarn install && npm run pretest --prefix .
        working-directory: .campaign/bullmq
      - run: bash -c "$COMMAND"
      - if: failure()
        run: echo "::error::To repeat this job, run $COMMAND"
