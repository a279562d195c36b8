"""The same program in a browser tab: Python as WebAssembly, a terminal drawn by the page, and no server behind it.

Nothing of the program is written again. `build.py` puts a folder of static files together:
Pyodide, which is CPython for browsers, xterm.js, the packages, and ours as they are. In the page `site/worker.js`
runs Python in a worker, so that the page answers while a cluster is computed, and gives it what a shell would:
standard output goes to the terminal, arguments come from the address, files from where the user drops them.
`cli.command_in_page` then does what `totemviz ARGUMENTS` does. `site/program.js` is that terminal. Textual meets
it in `terminal.py`.

What is text in the cockpit is text of the page: `beside.py` makes lessons and dialogs HTML, their keys buttons, and
the page shows that beside the terminal, or on a phone in its place. So mouse, finger, clipboard and screen reader can
do what keys do. Logs are explained by `reports.py` in a worker of its own, without a screen; `night.py` draws who
was away, and when.

What is kept (progress, sessions, settings) is kept in the browser. Nothing is sent anywhere: a content security
policy forbids the page, and the worker with it, to talk to any other host.

What a visitor meets first needs none of that: `site/page.js` fetches the program when somebody is about to begin.
`pages.py` renders the static pages.

A site is these pages, the service worker `offline.js`, and a folder per release for all else, named after what is
in it: whatever a browser or a host keeps, files of two releases never meet.

`packing.py` makes the start short: a rehearsal when the page is built finds what the first screen needs.
"""
