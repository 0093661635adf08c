name: Prepare
description: Gives a Debian container what .ci/install and the tests expect.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # The checkout belongs to another user than the container's, and some tests call git.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
