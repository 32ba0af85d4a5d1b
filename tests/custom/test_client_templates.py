"""Builds the programs of ``harness new client --language`` with the commands that it prints."""

import json
import os
import shlex
import shutil
import socket
import subprocess
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from harness.cli.new import LANGUAGES
from tests.cli.commands import ROOT, harness, harness_process, need
from tests.packages import need_programs
from tests.rates import conclusive

TOOLS = {
    "go": ("go", "conda:go-nocgo@1.26"),
    "java": ("javac", "conda:openjdk@17"),
    "node": ("node", "conda:nodejs@20"),
    "rust": ("cargo", "conda:rust@1"),
}


@pytest.mark.parametrize("language", LANGUAGES)
def test_only_clients_have_a_language_and_nothing_is_overwritten(tmp_path, language):
    for kind, code in (("target", 2), ("client", 0), ("client", 2)):
        assert harness("new", kind, "shop", "--language", language, cwd=tmp_path).returncode == code


@pytest.fixture(scope="module", params=LANGUAGES)
def program(request, tmp_path_factory):
    folder, (tool, package) = tmp_path_factory.mktemp("client"), TOOLS[request.param]
    with pytest.MonkeyPatch.context() as patch:
        if not shutil.which(tool):
            patch.setenv("PATH", str(need_programs(package)), prepend=os.pathsep)
        done = harness("new", "client", "shop", "--language", request.param, cwd=folder)
        _, *build, run = done.stdout.splitlines()
        subprocess.run("\n".join(build), shell=True, cwd=folder, check=True)
        yield folder, shlex.split(run)[-1]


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
