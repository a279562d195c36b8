name: CI
on:
  pull_request:
  push:
    branches: [main]
  workflow_call: # The release workflow runs these checks first.
permissions:
  contents: read
jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests against real daemons use Debian's corosync packages, and need privileges to create network namespaces.
    container:
      image: python:3.14-bookworm
      options: --privileged --init
    env:
      LANG: C.UTF-8
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
