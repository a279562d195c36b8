"""`python -m totemviz.web DIR`: builds the website, and optionally serves it."""

import mimetypes
import sys
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import click

from totemviz.errors import UserError
from totemviz.sanitize import escape_controls
from totemviz.web.build import build_site
from totemviz.web.pages import parse_addresses


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("directory", metavar="DIR", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--url",
    default="",
    metavar="URL",
    help="The public URL of the site, for link previews, the sitemap, and the 404 page.",
)
@click.option("--source", default="", metavar="URL", help="The URL of the source repository, for the navigation.")
@click.option("--serve", is_flag=True, help="After the build, serve the site on 127.0.0.1.")
@click.option("--port", default=8765, type=click.IntRange(0, 65535), show_default=True, help="The port for --serve.")
def main(directory: Path, url: str, source: str, serve: bool, port: int) -> None:
    """Build the totemviz website in DIR.

    The site consists of static files that any web server can serve under any path. The simulator and the log analyzer
    run in the visitor's browser, and no files are uploaded.

    The build needs Node.js, pip, and the "web" extra of totemviz. The first build downloads packages from npm and PyPI.
    """
    try:
        build_site(directory, parse_addresses(url, source), lambda message: click.echo(message, err=True))
        if not serve:
            click.echo(
                escape_controls(f"Built the site in {directory}. To preview it, run this command again with --serve.")
            )
            return
        with create_server(directory, port) as server:
            click.echo(f"Serving on http://127.0.0.1:{server.server_port}/ (press Ctrl+C to stop).")
            server.serve_forever()
    except (UserError, OSError) as error:
        message = str(error)
        if isinstance(error, OSError):
            message = f"{error.filename or directory}: {error.strerror}"
        click.echo(escape_controls(f"totemviz.web: {message}"), err=True)
        sys.exit(2)


def create_server(directory: Path, port: int) -> ThreadingHTTPServer:
    """Return a server that serves the directory on 127.0.0.1. Raise `UserError` if the port isn't available."""
    mimetypes.add_type("text/javascript", ".js")  # The Windows registry can specify a MIME type that browsers reject.
    try:
        return ThreadingHTTPServer(("127.0.0.1", port), partial(SimpleHTTPRequestHandler, directory=directory))
    except OSError as error:
        raise UserError(f"Can't listen on port {port}: {error.strerror}. Select another port with --port.") from None


if __name__ == "__main__":
    main(prog_name="python -m totemviz.web")
