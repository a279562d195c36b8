# Runs what is too slow or too random for every change. Each job prints its command, which reproduces a failure.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: Long tests
            command: pytest -n auto -m 'not needs' --ignore tests/bench --hypothesis-seed ${{ github.run_number }}
          - name: Invariants with new seeds
            command: python -m tests.sim.search --examples 1000 --seed ${{ github.run_number }}00 --keep failures
          - name: Oracle with new seeds
            command: python -m tests.oracle --varied --seeds 100 --first-seed ${{ github.run_number }}00
          - name: Fuzzing
            command: python -m tests.untrusted_input.fuzz --count 500 --seed ${{ github.run_number }} --keep failures
          - name: Citations of upstream sources
            command: |
              export TOTEMVIZ_UPSTREAM=$(mktemp -d)
              for name in corosync/corosync proxmox/pve-{cluster,docs,ha-manager}; do
                git -C "$TOTEMVIZ_UPSTREAM" clone --quiet --depth 1 "https://github.com/$name"
              done
              pytest -n 0 -m needs tests/claims
          - name: Benchmarks
            command: pytest -n 0 tests/bench
    env:
      TOTEMVIZ_SEARCH: deep
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - run: pip install -e '.[test]' && mkdir failures
      - run: ${{ matrix.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: failures
          if-no-files-found: ignore
