# For each release, this workflow uploads the packages and publishes the website.
# Before the first run, select Settings > Pages > Source > GitHub Actions.
name: release
on:
  release:
    types: [published]
  workflow_dispatch: # A manual run publishes only the website.
permissions:
  contents: read
jobs:
  packages:
    if: github.event_name == 'release'
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - run: pipx run build
      - run: gh release upload "$GITHUB_REF_NAME" dist/*
        env:
          GH_TOKEN: ${{ github.token }}
  website:
    runs-on: ubuntu-latest
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.site.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.13"
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: actions/configure-pages@v5
        id: pages
      - run: pip install '.[web]' && python -m totemviz.web site --url "$URL" --source "$SOURCE"
        env:
          URL: ${{ steps.pages.outputs.base_url }}
          SOURCE: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site
      - uses: actions/deploy-pages@v4
        id: site
