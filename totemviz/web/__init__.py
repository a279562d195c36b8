"""The website, which runs totemviz in the browser without a server.

`python -m totemviz.web DIR` builds a directory of static files. It contains Pyodide (CPython for WebAssembly),
xterm.js, the Python dependencies, and the unmodified `totemviz` package.

Building the site:

- `build` assembles the site, and `dependencies` downloads the pinned packages.
- `pages` renders the HTML pages from `templates/`, and `paper_differences` generates the page about the Totem paper.
- `manual` builds the manual from `assets/docs`, and `figures` adds the controls to its figures.
- `previews` draws the image for link previews, and what each lesson shows while Python is loading.
- `bundler` packs the Python modules into bundles, so that the browser downloads only what it needs.

In the browser:

- `site/page.js` runs on every page, and loads the simulator or the log analyzer on demand.
- The simulator runs in `site/app-worker.js`, which calls `totemviz.cli.run_in_browser`. `textual_driver` connects
  Textual to the xterm.js terminal in `site/app.js`. `html_panels` also renders lessons and dialogs as HTML, so that
  they work with a touch screen and a screen reader. `site/links.js` opens what a URL names.
- The log analyzer runs in `site/analyzer-worker.js`, on the inputs that `site/report.js` collects. `log_analyzer` and
  `timeline_picture` render its results as HTML.
- A reload, Back, and the header's links return to the same place. `site/tab.js` keeps a record for each entry in the
  browser's history, with the visitor's files and, for the simulator, a bookmark from `bookmarks`.

Progress, sessions, and settings are stored in the browser, but logs, captures, and keys stay in their tab. A content
security policy prevents the pages and their workers from connecting to any other host.
"""
