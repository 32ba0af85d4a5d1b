"""Lets the tests of a file share their clients, and the plans of runs with the same options."""

from dataclasses import fields
from functools import cache
from operator import attrgetter

import pytest

from harness.core.plan import RunSpec
from harness.runs.plan import plugins
from harness.series.choice import explorer, search_space

all_fields = attrgetter(*(field.name for field in fields(RunSpec)))


def once_per_spec(function):
    """Unlike ``cache``, it also compares the fields that ``==`` ignores."""
    results = {}

    def remembered(spec, *others):
        key = all_fields(spec), others
        if key not in results:
            results[key] = function(spec, *others)
        return results[key]

    return remembered


@pytest.fixture(scope="module")
def shared_plans():
    """Only for tests that change neither a client's file nor the machine."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plugins, "client", cache(plugins.client))
        patch.setattr(search_space, "can_plan", once_per_spec(search_space.can_plan))
        for name in ("_combination", "can_plan", "prepare"):
            patch.setattr(explorer, name, once_per_spec(getattr(explorer, name)))
        yield


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    """Returns the file of a client with these empty methods, followed by more code."""

    @cache
    def write(methods="read write add", code=""):
        body = "".join(f"    def {it}(self, *_): ...\n" for it in ("__init__", *methods.split()))
        file = tmp_path_factory.mktemp("client") / "shop.py"
        file.write_text(f"class Shop:\n{body}{code}")
        return str(file)

    return write
