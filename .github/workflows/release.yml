# Publishing a GitHub release runs the checks, uploads the packages to PyPI, and updates the website.
# For the settings that this needs, see "Publish a release" in CONTRIBUTING.md.
name: Release
on:
  release:
    types: [published]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Check the tag against the version
        run: |
          version=$(pipx run --python python hatchling version)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the version is $version. Use the tag v$version."
            exit 1
          fi
      - run: pipx run --python python build && pipx run twine check --strict dist/*
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist
  checks:
    needs: build
    uses: ./.github/workflows/ci.yml
  pypi:
    needs: checks
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write # PyPI trusts this workflow, so no password is stored.
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
  github:
    needs: pypi
    runs-on: ubuntu-latest
    permissions:
      actions: write
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      DEFAULT_BRANCH: ${{ github.event.repository.default_branch }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: dist
      - run: gh release upload "$GITHUB_REF_NAME" dist/*
      # By default, GitHub Pages accepts deployments only from the default branch, and this workflow runs on a tag.
      - run: gh workflow run website.yml --ref "$DEFAULT_BRANCH" --field ref="$GITHUB_REF_NAME"
