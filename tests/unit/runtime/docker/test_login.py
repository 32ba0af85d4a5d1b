"""Tests that a pull uses the user's login, and only at its own registry."""

import base64
import json
from unittest.mock import MagicMock

import pytest
from docker.auth import AuthConfig

from harness.runtime.docker.engine import Engine


@pytest.mark.parametrize(("image", "user"), [("own.test/a:1", "me"), ("other.test/a:1", None)])
def test_a_pull_sends_the_login_of_its_registry(image, user):
    client = MagicMock()
    client.api._auth_configs = AuthConfig({"auths": {"own.test": {"username": "me"}}})
    assert [*Engine(client).pull(image, 1)] == []
    login = client.api.post.call_args.kwargs["headers"].get("X-Registry-Auth")
    assert (login and json.loads(base64.urlsafe_b64decode(login))["username"]) == user
