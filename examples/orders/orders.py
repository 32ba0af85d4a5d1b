import json
from http.client import HTTPConnection

import harness


class Orders:
    def __init__(self, node):
        self.api = HTTPConnection(*node.address(8000), timeout=5)

    def close(self):
        self.api.close()

    def _request(self, method, path):
        self.api.request(method, f"/customers/{path}")
        answer = self.api.getresponse()
        if answer.status != 200:
            raise OSError(f"HTTP {answer.status}")
        return json.load(answer)

    @harness.operation(order=harness.unique, amount=range(1, 100), retry=True)
    def place(self, customer, order, amount):
        self._request("PUT", f"{customer}/orders/{order}?amount={amount}")

    @harness.query
    def total(self, customer):
        return self._request("GET", f"{customer}/total")

    def charges(self, customer):
        return self._request("GET", f"{customer}/charges")

    @harness.eventually
    def charged_once(self, customer, calls):
        charges = self.charges(customer)
        assert len(charges) == len(set(charges))
        assert {call["order"] for call in calls.acknowledged("place")} <= set(charges)

    @harness.eventually
    def total_is_right(self, customer, calls):
        charges = self.charges(customer)
        placed = calls.acknowledged("place") + calls.unknown("place")
        charged = sum(call["amount"] for call in placed if call["order"] in charges)
        assert self.total(customer) == charged
