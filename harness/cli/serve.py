"""``harness serve``: a page with all runs of a folder, updated while they run."""

from __future__ import annotations

import socket
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from harness.cli.meter import say
from harness.cli.options import read_only_out_option
from harness.core.errors import EnvironmentFailure, HarnessError
from harness.reports.model import build
from harness.reports.pages import html, index
from harness.runs.triage.steps import with_findings
from harness.series.suite_outputs import index_of
from harness.store import is_run_folder, load_run
from harness.store.sharing import is_shared

if TYPE_CHECKING:
    from starlette.applications import Starlette
    from starlette.requests import Request
    from starlette.responses import Response
    from starlette.types import Scope

HEADERS = {"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"}


@click.command("serve")
@read_only_out_option
@click.option("--host", default="127.0.0.1", help="The address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), default=8080, help="The port to listen on.")
def serve_command(out: Path, host: str, port: int) -> None:
    """Show current runs, failures and reports on a read-only web page."""
    if not out.is_dir():
        raise EnvironmentFailure(f"{out}: There is no such folder.")
    try:
        import uvicorn

        app = make_app(out, local=host in ("127.0.0.1", "localhost"))
    except ImportError as error:
        raise EnvironmentFailure(f"{error}: pip install starlette uvicorn") from error
    with socket.create_server((host, port)) as listening:
        say(f"http://{host}:{listening.getsockname()[1]}/  (press Ctrl-C to stop)")
        with suppress(KeyboardInterrupt):
            uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([listening])


def make_app(out: Path, *, local: bool) -> Starlette:
    """Creates the web application: the overview, the reports, and the runs' public files.

    With ``local``, it only answers requests to ``localhost`` or ``127.0.0.1``. This stops other web
    sites from reading the pages through a DNS name that points to this machine.
    """
    from starlette.applications import Starlette
    from starlette.exceptions import HTTPException
    from starlette.middleware import Middleware
    from starlette.middleware.trustedhost import TrustedHostMiddleware
    from starlette.responses import HTMLResponse
    from starlette.routing import Mount, Route
    from starlette.staticfiles import StaticFiles

    class PublicFiles(StaticFiles):
        async def get_response(self, path: str, scope: Scope) -> Response:
            if not is_shared(out / path, out):
                raise HTTPException(404)
            return await super().get_response(path, scope)

    def page(_: Request) -> Response:
        return HTMLResponse(index.render(index_of(out), out, live=True), headers=HEADERS)

    def report(request: Request) -> Response:
        """Returns the stored report, or a new one from the data recorded so far."""
        folder = out / request.path_params["run"]
        if not folder.resolve().is_relative_to(out.resolve()) or not is_run_folder(folder):
            raise HTTPException(404)
        if (stored := folder / "report.html").is_file():
            return HTMLResponse(stored.read_text("utf-8"), headers=HEADERS)
        try:
            text = html.render(build(with_findings(load_run(folder))))
        except HarnessError as error:
            raise HTTPException(500, str(error)) from error
        return HTMLResponse(text, headers=HEADERS)

    routes = Route("/", page), Route("/{run:path}/report.html", report)
    hosts = ["127.0.0.1", "localhost"] if local else ["*"]
    trusted = Middleware(TrustedHostMiddleware, allowed_hosts=hosts)
    return Starlette(routes=[*routes, Mount("/", PublicFiles(directory=out))], middleware=[trusted])
