# Builds the website and publishes it on GitHub Pages. The release workflow starts this one, and so can you.
name: Website
on:
  workflow_dispatch:
    inputs:
      ref:
        description: The tag or branch to build. The default is the branch that the workflow runs on.
        type: string
permissions:
  contents: read
concurrency: website
jobs:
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
      - uses: actions/checkout@v7
        with:
          ref: ${{ inputs.ref }}
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/configure-pages@v6
        id: pages
      - run: pip install -c .ci/constraints.txt '.[web]' && python -m totemviz.web site --url "$URL" --source "$SOURCE"
        env:
          URL: ${{ steps.pages.outputs.base_url }}
          SOURCE: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: site
      - uses: actions/deploy-pages@v5
        id: site
