# Runs the installed program and the quick tests on other systems and Python versions. ci.yml runs all checks on Debian.
name: Portability
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  quick-tests:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest]
        python: ["3.14", "3.15"]
        include:
          - { os: macos-latest, python: "3.15" }
          - { os: windows-latest, python: "3.15" }
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: pip install -c .ci/constraints.txt .
      - name: Run the program without extras
        working-directory: ${{ runner.temp }}
        run: |
          totemviz run --fault "power_loss node=3" --headless
          totemviz export --for 2s --narrate
          totemviz explain --example one-write
      - run: pip install -c .ci/constraints.txt '.[test]'
      - run: pytest -n auto -m 'not slow'
        env:
          PYTHONUTF8: "1" # The tests read their data files with the default encoding.
