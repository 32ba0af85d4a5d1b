"""The agent's command line.

- ``harness.agent`` controls nodes that are containers. It stays in the namespaces in which it was
  started.
- ``harness.agent cluster [FD [HOMES]]`` creates namespaces of its own and builds the nodes in them.
  It passes sockets to the harness over the unix socket FD. The folder HOMES gets a second path.
- ``harness.agent exported FD`` does the same, and runs each server in an exported image.
- ``harness.agent guest`` controls servers on a machine of the user.
- ``harness.agent hello [SHAPER]`` prints which faults are possible on this host, and exits.

The agent ends when its standard input closes, or after SIGTERM, SIGINT or SIGHUP. It then kills the
servers, ends the containers and removes the resource limits. Containers that the harness did not
start (``borrow``) continue, without the agent's firewall rules.

The agent prints to standard error what it could not undo. If it cannot work on this host, it prints
the reason and ends with status 1.
"""

from __future__ import annotations

import asyncio
import json
import socket
import sys

from harness.agent import abilities, namespaces
from harness.agent.disk import temporary
from harness.agent.memory import Budget
from harness.agent.network.bridge import Bridge
from harness.agent.server import Agent
from harness.agent.tools import log


def main(arguments: list[str]) -> int:
    """Runs the agent and returns its exit status.

    The status is 1 if the agent cannot work here, and 2 if the arguments are wrong. The reason is
    one line on standard error.
    """
    try:
        if not arguments:
            asyncio.run(Agent().serve())
        elif arguments[0] == "cluster":
            budget = Budget.of_this_machine()
            namespaces.enter()
            if arguments[2:]:
                temporary.show_homes(arguments[2])
            passing = socket.socket(fileno=int(arguments[1])) if arguments[1:] else None
            asyncio.run(Agent(Bridge(), passing, budget).serve())
        elif arguments[:-1] == ["exported"]:
            from harness.agent.exported import Exported

            namespaces.enter()
            asyncio.run(Exported(Bridge(), socket.socket(fileno=int(arguments[1]))).serve())
        elif arguments[0] == "guest":
            # Agents on this host start sooner without these.
            from harness.agent import guardian
            from harness.agent.guest import Guest

            guardian.guard(lambda journal: asyncio.run(Guest(journal, *arguments[1:]).serve()))
        elif arguments[0] == "hello":
            namespaces.enter()
            Bridge().add_node(1)
            shaper = arguments[1] if arguments[1:] else "auto"
            sys.stdout.write(json.dumps(abilities.why_unavailable(shaper)) + "\n")
            sys.stdout.flush()
        else:
            log(
                "usage: harness.agent [cluster [FD [HOMES]] | exported FD | "
                "guest [SSH_CONNECTION [PATH [SUDO]]] | hello [SHAPER]]"
            )
            return 2
    except namespaces.CannotIsolate as error:
        log(str(error))
        return 1
    except OSError as error:
        log(f"cannot build a network: {error.strerror or error}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
