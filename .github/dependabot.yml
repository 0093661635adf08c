version: 2
updates:
  - package-ecosystem: npm
    directories:
      - /
      - /bench
      - /examples
      - /examples/edge
      - /examples/shared/long
      - /examples/verified-compute
      - /packages/console/test/browser
      - /packages/engine/test/model
      - /packages/evm/test/programs
      - /scripts
      - /scripts/regexes
      - /services/etcd/test/http2/examples
      - /services/ledger/contracts
      - /services/ledger/test/programs
      - /services/ledger/test/programs/long
      - /services/redis/test/programs
      - /site
    schedule:
      interval: monthly
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # The tests of failover also cover the previous major version.
      - dependency-name: ioredis5
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/prepare]
    schedule:
      interval: monthly
