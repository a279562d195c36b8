# Runs each job of .ci/nightly on its own computer.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "jobs=$(bash .ci/nightly --list | jq --raw-input --null-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"
  nightly:
    name: ${{ matrix.job }}
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    container: # As in ci.yml.
      image: python:3.14-bookworm
      options: --privileged --init
    env:
      LANG: C.UTF-8
      SEED: ${{ github.run_number }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/nightly ${{ matrix.job }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.job }}
          path: failures
          if-no-files-found: ignore
