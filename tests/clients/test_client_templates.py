"""Builds the programs of ``harness new client --language`` with the commands that it prints."""

import json
import os
import shlex
import shutil
import socket
import subprocess
from contextlib import contextmanager
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace
from urllib.error import HTTPError

import pytest

from harness.cli.new import LANGUAGES
from harness.runs.plan import plugins
from tests.cli.commands import ROOT, harness, harness_process, need
from tests.conftest import unavailable
from tests.support.packages import need_programs
from tests.support.rates import conclusive

TOOLS = {
    "go": ("go", "conda:go-nocgo@1.26"),
    "java": ("javac", "conda:openjdk@17"),
    "node": ("node", "conda:nodejs@20"),
    "rust": ("cargo", ""),  # The Rust of conda-forge is too old.
}


REDIRECTS = (301, 302, 303, 307, 308)


@contextmanager
def follower_and_leader(status):
    """Gives the address of a follower, and the methods and values that reach its leader."""
    at_leader = []

    class Handler(BaseHTTPRequestHandler):
        def answer(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            is_leader = self.path.startswith("/leader/")
            if is_leader:
                at_leader.append((self.command, json.loads(body)["value"] if body else None))
            self.send_response(200 if is_leader else status)
            self.send_header("Location", f"http://{address}/leader{self.path}")
            self.end_headers()
            self.wfile.write(b'{"value": 7}')

        def do_GET(self):
            self.answer()

        def do_POST(self):
            self.answer()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        address = f"127.0.0.1:{server.server_port}"
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield address, at_leader
        finally:
            server.shutdown()


@pytest.mark.parametrize("language", LANGUAGES)
def test_only_clients_have_a_language_and_nothing_is_overwritten(tmp_path, language):
    for kind, code in (("target", 2), ("client", 0), ("client", 2)):
        assert harness("new", kind, "shop", "--language", language, cwd=tmp_path).returncode == code


@cache
def built(language, parent):
    """The folder and the command of a new client. It is built once, in any order of the tests."""
    (folder := parent / f"client-{language}").mkdir()
    done = harness("new", "client", "shop", "--language", language, cwd=folder)
    _, *build, run = done.stdout.splitlines()
    subprocess.run("\n".join(build), shell=True, cwd=folder, check=True)
    return folder, shlex.split(run)[-1]


@pytest.fixture(params=LANGUAGES)
def program(request, tmp_path_factory, monkeypatch):
    tool, package = TOOLS[request.param]
    if not shutil.which(tool):
        if not package:
            unavailable(f"{tool} is not installed")
        monkeypatch.setenv("PATH", str(need_programs(package)), prepend=os.pathsep)
    return built(request.param, tmp_path_factory.getbasetemp())


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize(("nemesis", "processes", "code"), [("none", 0, 0), ("kill:all", 1, 1)])
def test_the_program_tests_the_example_store(program, nemesis, processes, code):
    need("netns")
    folder, client = program
    server = f"python3 {ROOT}/examples/store/store.py --me {{address}}:8000 --nodes {{nodes:8000}}"
    options = f"run --runtime netns --nodes 1 --time-limit 6 --client-processes {processes}".split()
    options += ["--nemesis", nemesis, "--server", server, "--client", client]
    done = conclusive(harness_process, *options, cwd=folder)
    assert done.returncode == code, done.stdout + done.stderr


@pytest.mark.soak
@pytest.mark.parametrize("status", REDIRECTS)
def test_a_redirect_never_turns_a_write_of_a_program_into_a_get(program, status):
    folder, client = program

    def ask(f, address):
        command = client.replace("{address:8000}", address).split()
        line = json.dumps({"f": f, "key": "k", "value": 1 if f == "write" else None}) + "\n"
        return json.loads(subprocess.check_output(command, input=line, text=True, cwd=folder))

    with follower_and_leader(status) as (follower, at_leader):
        written = ask("write", follower)
        assert ask("read", follower)["ok"] == 7
    is_repeated = status in (307, 308)
    assert ("ok" if is_repeated else "unknown") in written
    assert at_leader == ([("POST", 1), ("GET", None)] if is_repeated else [("GET", None)])


@pytest.mark.parametrize("status", REDIRECTS)
@pytest.mark.parametrize(
    "file",
    ["harness/templates/client.py", "harness/templates/target.py", "examples/store/client.py"],
)
def test_a_redirect_never_turns_a_write_of_a_class_into_a_get(file, status):
    is_repeated = status in (307, 308)
    with follower_and_leader(status) as (follower, at_leader):
        client = plugins.client(str(ROOT / file))(SimpleNamespace(address=lambda _: follower))
        if is_repeated:
            client.write("k", 1)
        else:
            with pytest.raises(HTTPError) as unknown:
                client.write("k", 1)
            unknown.value.close()
        assert client.read("k") == 7
    assert at_leader == ([("POST", 1), ("GET", None)] if is_repeated else [("GET", None)])


@pytest.mark.soak
def test_a_write_is_sent_once_and_fails_only_if_its_connection_is_refused(program):
    (folder, client), received = program, []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            received.append(self.path)
            if self.path == "/busy":
                self.send_error(503)

    def write(key, listener):
        command = client.replace("{address:8000}", "{}:{}".format(*listener.getsockname()))
        line = json.dumps({"id": 7, "f": "write", "key": key, "value": 1}) + "\n"
        return {
            *json.loads(subprocess.check_output(command.split(), input=line, text=True, cwd=folder))
        }

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server, socket.socket() as refusing:
        Thread(target=server.serve_forever, daemon=True).start()
        refusing.bind(("127.0.0.1", 0))
        answers = write("lost", server.socket), write("busy", server.socket), write("k", refusing)
        server.shutdown()
    assert answers == ({"id", "unknown"}, {"id", "unknown"}, {"id", "fail"})
    assert received == ["/lost", "/busy"]
