# The hooks use the tools in the active virtual environment, so that their versions are the same as in CI.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: ruff format --force-exclude
        language: system
        types: [python]
      - id: codespell
        name: codespell
        entry: codespell
        language: system
        pass_filenames: false # The patterns that skip recordings match only if codespell finds the files itself.
