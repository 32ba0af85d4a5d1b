"""The handlers of the agent's requests, by subject. :mod:`harness.agent.server` joins them."""
