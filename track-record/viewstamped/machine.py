"""The replicated state, which consists of the keys and the client table."""

import json
from typing import Any

from acts import is_on

Json = dict[str, Any]

UPDATE_FIELDS = {"write": ["value"], "append": ["value"], "cas": ["old", "value"], "delete": []}


def error(reason: str, *, definite: bool) -> Json:
    """Returns an error answer. After a definite error, this attempt never takes effect."""
    return {"error": reason, "definite": definite}


def is_valid(request: Json) -> bool:
    match request:
        case {"f": "read", "key": str()}:
            return True
        case {"f": str(function), "key": str(), "session": str(), "seq": int(seq)} if seq > 0:
            fields = UPDATE_FIELDS.get(function)
            return fields is not None and all(field in request for field in fields)
    return False


class Machine:
    def __init__(self, defect: str) -> None:
        self.defect = defect
        self.values: Json = {}
        self.clients: dict[str, tuple[int, Json]] = {}

    def execute(self, request: Json) -> Json:
        """Applies an update at most once, even if the log contains it several times."""
        last_seq, answer = self.clients.get(request["session"], (0, {}))
        if request["seq"] < last_seq:
            return error("The session has sent a newer request.", definite=False)
        if request["seq"] > last_seq:
            answer = self._update(request)
            self.clients[request["session"]] = (request["seq"], answer)
        return answer

    def _update(self, request: Json) -> Json:
        key = request["key"]
        match request["f"]:
            case "delete":
                self.values.pop(key, None)
            case "append":
                elements = self.values.get(key, [])
                if not isinstance(elements, list):
                    return error("The value is not a list.", definite=True)
                self.values[key] = [*elements, request["value"]]
            case "cas" if self.values.get(key) != request["old"]:
                return {"value": False}
            case "cas" | "write":
                self.values[key] = request["value"]
        return {"value": True}

    def snapshot(self) -> str:
        if is_on(self.defect, "checkpoint-without-clients", acts=bool(self.clients)):
            return json.dumps([self.values, {}])
        return json.dumps([self.values, self.clients])

    def restore(self, snapshot: str) -> None:
        values, self.clients = json.loads(snapshot)
        if is_on(self.defect, "checkpoint-merged", acts=not self.values.keys() <= values.keys()):
            values = self.values | values
        self.values = values
