"""``totemviz page``: the whole program as a web page."""

from __future__ import annotations

from pathlib import Path

import click

from totemviz.cli.output import say, warn


@click.command()
@click.argument("folder", metavar="DIR")
@click.option(
    "--url", default="", help="Where it will be found, https://…: for search engines, and for previews of links."
)
@click.option("--source", default="", help="Where its source is, https://…: each page names it.")
@click.option("--serve", is_flag=True, help="Then serve it on this machine, until Ctrl+C.")
@click.option("--port", default=8765, show_default=True, help="With --serve: where.")
def page(folder: str, url: str, source: str, serve: bool, port: int) -> None:
    """Write a web site into DIR that is this program: static files for any web server, under any path.

    It runs in the browser of whoever opens it; nothing is installed there, and no file leaves it. Each question that
    the lessons answer has a page of its own, with a film. Building needs Node.js and pip, and fetches packages once.
    """
    from totemviz.web.build import build_page, serving

    build_page(Path(folder), url, source, warn)
    if not serve:
        say(f"{folder}: any web server can serve this folder; totemviz page {folder} --serve does so here")
        return
    with serving(Path(folder), port) as server:
        say(f"http://127.0.0.1:{server.server_port}/  Ctrl+C ends it.")
        server.serve_forever()
