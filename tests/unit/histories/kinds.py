"""Histories in the formats of other tools, each in a legal and in an illegal version.

If the harness misreads a history, it either reports a false violation or misses the real one.
"""

from __future__ import annotations


def ops(*words: str, process: int = 0, end: str = ":ok") -> str:
    """Returns the EDN events of calls that follow one another.

    For example, ``read nil -> 3`` is a read that returned 3.
    """
    lines = []
    for word in words:
        f, rest = word.split(" ", 1)
        argument, _, result = rest.partition(" -> ")
        event = f"{{:process {process}, :f :{f}"
        lines.append(f"{event}, :type :invoke, :value {argument}}}")
        lines.append(f"{event}, :type {end}, :value {result or argument}}}")
    return "\n".join(lines) + "\n"


KINDS: dict[str, tuple[str, str, str, str]] = {
    # name: (model, first events, legal last events, illegal last events)
    "a failed cas observes something only if its error is a mismatch": (
        "cas-register",
        ops("write 3"),
        ops("cas [3 4]", end=":fail"),
        ops("cas [3 4]", end=":fail, :error :value-mismatch"),
    ),
    "the error is a vector with the reason in it": (
        "cas-register",
        ops("write 3"),
        ops("cas [3 4]", end=':fail, :error [:timeout "value mismatch in the schema"]'),
        ops("cas [3 4]", end=':fail, :error [:fail [:did-not-match "3"]]'),
    ),
    "the error is in place of the value": (
        "cas-register",
        ops("write 3"),
        ops("cas [3 4] -> :timed-out", end=":fail"),
        ops("cas [3 4] -> :mismatch", end=":fail"),
    ),
    "a cas answers false": (
        "cas-register",
        ops("write 3", "cas [3 4] -> true"),
        ops("cas [3 5] -> false"),
        ops("cas [4 5] -> false"),
    ),
    "a write returns OK": (
        "register",
        ops('write 5 -> "OK"', "write 6 -> nil"),
        ops("read nil -> 6"),
        ops('read nil -> "OK"'),
    ),
    "answers are maps with a version": (
        "cas-register",
        ops('write "a" -> {:value "a", :version 1}', 'read nil -> {:version 1, :value "a"}'),
        ops('cas ["a" "b"]', 'read nil -> {"value" "b", "version" 2}'),
        ops('cas ["a" "b"]', 'read nil -> {:value "a", :version 2}'),
    ),
    "values are [version value]": (
        "cas-register",
        ops("write [nil 3] -> [1 3]", "cas [nil [3 4]] -> [2 [3 4]]"),
        ops("read [nil nil] -> [2 4]"),
        ops("read [nil nil] -> [2 3]"),
    ),
    "values are [key [version value]]": (
        "cas-register",
        ops("write [7 [nil 3]] -> [7 [1 3]]", "write [8 [nil 5]] -> [8 [1 5]]"),
        ops("cas [7 [nil [3 4]]] -> [7 [2 [3 4]]]", "read [7 [nil nil]] -> [7 [2 4]]"),
        ops("cas [7 [nil [3 4]]] -> [7 [2 [3 4]]]", "read [7 [nil nil]] -> [7 [2 3]]"),
    ),
    "registers with keys": (
        "cas-register",
        ops("write [1 5]", "write [2 6]", "cas [2 [6 7]]"),
        ops("read [1 nil] -> [1 5]"),
        ops("read [1 nil] -> [1 7]"),
    ),
    "values of a cas are [key old new]": (
        "cas-register",
        ops("write [:x 5]", "write [:y 6]", "cas [:y 6 7]"),
        ops("read [:y nil] -> [:y 7]"),
        ops("read [:y nil] -> [:y 6]"),
    ),
    "answers without keys": (
        "register",
        ops("write [1 5]", "write [2 6]"),
        ops("read [1 nil] -> 5"),
        ops("read [1 nil] -> 6"),
    ),
    "a read with its key only in the answer": (
        "register",
        ops("write [1 5]", "write [2 6]", "read [2 nil] -> [2 6]"),
        ops("read nil -> [1 5]"),
        ops("read nil -> [1 6]"),
    ),
    "an operation without a key": (
        "cas-register",
        ops("write [:x 5]", "write [:y 6]", "read nil -> nil", "write 8"),
        ops("read [:x nil] -> [:x 5]"),
        ops("read [:x nil] -> [:x 8]"),
    ),
    "sets with keys": (
        "set",
        ops("add [3 10]", "add [4 11]"),
        ops("read [3 nil] -> [3 #{10}]"),
        ops("read [3 nil] -> [3 #{10 11}]"),
    ),
    "a set of pairs has no keys": (
        "set",
        ops("add [3 10]", "add [4 11]"),
        ops("read nil -> #{[4 11] [3 10]}"),
        ops("read nil -> #{[3 10]}"),
    ),
    "lists with keys": (
        "kv-append",
        ops('append ["a" 1]', 'append ["a" 2]', 'append ["b" 3]'),
        ops('read ["a" nil] -> ["a" [1 2]]'),
        ops('read ["a" nil] -> ["a" [2 1]]'),
    ),
    "locks with keys": (
        "mutex",
        ops("acquire [1 nil]"),
        ops("acquire [2 nil]"),
        ops("acquire [1 nil]"),
    ),
    "a lock answers whether it was free": (
        "mutex",
        ops("acquire nil -> true"),
        ops("acquire nil -> false", process=1),
        ops("acquire nil -> true", process=1),
    ),
    "queues with keys": (
        "fifo-queue",
        ops("enqueue [1 5]", "enqueue [2 6]"),
        ops("dequeue [2 nil] -> [2 6]"),
        ops("dequeue [2 nil] -> [2 5]"),
    ),
    "deletes with keys": (
        "kv",
        ops("put [1 5]", "put [2 6]", "delete [1 nil]"),
        ops("get [1 nil] -> [1 nil]"),
        ops("get [1 nil] -> [1 5]"),
    ),
    "calls with the key alone": (
        "kv",
        ops('put ["a" 5]', 'put ["b" 6]', 'delete "b" -> nil'),
        ops('get "a" -> 5', 'get "b" -> nil'),
        ops('get "a" -> 6'),
    ),
    "calls of reads with their results": (
        "register",
        ops("write 5", "read 5"),
        ops("write 6", "read 6"),
        ops("write 6", "read 5"),
    ),
    "a keyword is not a string": (
        "register",
        ops("write :a"),
        ops("read nil -> :a"),
        ops('read nil -> "a"'),
    ),
    "a set has no order, a vector has one": (
        "register",
        ops("write #{1 2 3}"),
        ops("read nil -> #{3 2 1}"),
        ops("read nil -> [3 2 1]"),
    ),
    "regular expressions, characters, ratios, numbers of any size": (
        "register",
        ops(r'write [#"a\d" \( 1/2 12345678901234567890N 1.5M #uuid "3-4"]'),
        ops(r'read nil -> [#"a\d" \( 1/2 12345678901234567890 1.5 "3-4"]'),
        ops(r'read nil -> [#"a\d" \( 1/2 12345678901234567891N 1.5M #uuid "3-4"]'),
    ),
    "a drain is many dequeues": (
        "unordered-queue",
        ops("enqueue 1", "enqueue 2", "enqueue 3", "dequeue nil -> 2"),
        ops("drain nil -> [3 1]"),
        ops("drain nil -> [3 1 2]"),
    ),
    "dequeues return lists": (
        "fifo-queue",
        ops("enqueue 1", "enqueue 2", "enqueue 3", "dequeue nil -> []", "dequeue nil -> [1 2]"),
        ops("dequeue nil -> [3]"),
        ops("dequeue nil -> [2 3]"),
    ),
    "lists that are elements": (
        "fifo-queue",
        ops("enqueue [1 2 3]", "enqueue [4 5 6]", "dequeue nil -> [1 2 3]"),
        ops("drain nil -> [[4 5 6]]"),
        ops("drain nil -> [4 5 6]"),
    ),
    "the last drain leaves nothing": (
        "unordered-queue",
        ops("enqueue 1", "enqueue 2", "drain nil -> []"),
        ops("drain nil -> [1 2]"),
        ops("drain nil -> [2]"),
    ),
    "a drain without a result may have taken any element": (
        "fifo-queue",
        ops("enqueue 1", "enqueue 2", "enqueue 3") + ops("drain nil", process=1, end=":info"),
        ops("dequeue nil -> 3", "dequeue nil -> nil"),
        ops("dequeue nil -> 3", "dequeue nil -> 2"),
    ),
    "a drain whose dequeues are separate events": (
        "unordered-queue",
        ops("enqueue 1", "enqueue 2")
        + "{:process 1 :type :invoke :f :drain :value nil}"
        + ops("dequeue nil -> 1", process=1),
        ops("dequeue nil -> 2", "drain nil -> :exhausted", process=1).replace(
            "{:process 1, :f :drain, :type :invoke, :value nil}", ""
        ),
        ops("dequeue nil -> 1", "drain nil -> :exhausted", process=1).replace(
            "{:process 1, :f :drain, :type :invoke, :value nil}", ""
        ),
    ),
    "a drain whose completions are dequeues": (
        "unordered-queue",
        ops("enqueue 1", "enqueue 2")
        + "[1 :invoke :drain nil] [1 :ok :dequeue 1] [1 :invoke :drain nil]",
        "[1 :ok :dequeue 2] [1 :invoke :drain nil] [1 :ok :drain :exhausted]",
        "[1 :ok :dequeue 1] [1 :invoke :drain nil] [1 :ok :drain :exhausted]",
    ),
    "the joined files of two clients: times go back": (
        "register",
        "{:process 0 :type :invoke :f :write :value 1 :time 10}"
        "{:process 0 :type :ok :f :write :value 1 :time 20}"
        "{:process 0 :type :invoke :f :write :value 2 :time 50}"
        "{:process 0 :type :ok :f :write :value 2 :time 60}"
        "{:process 1 :type :invoke :f :read :value nil :time 30}",
        "{:process 1 :type :ok :f :read :value 1 :time 40}",
        "{:process 1 :type :ok :f :read :value 2 :time 40}",
    ),
    "the joined files of two clients: indexes go back": (
        "register",
        "{:process 0 :type :invoke :f :write :value 1 :index 1}"
        "{:process 0 :type :ok :f :write :value 1 :index 2}"
        "{:process 0 :type :invoke :f :write :value 2 :index 5}"
        "{:process 0 :type :ok :f :write :value 2 :index 6}"
        "{:process 1 :type :invoke :f :read :value nil :index 3}",
        "{:process 1 :type :ok :f :read :value 1 :index 4}",
        "{:process 1 :type :ok :f :read :value 2 :index 4}",
    ),
    "a process continues after a call with an unknown outcome": (
        "register",
        ops("write 1") + ops("write 2", end=":info"),
        ops("read nil -> 1", "read nil -> 2"),
        ops("read nil -> 2", "read nil -> 1"),
    ),
    "transactions of reads and writes": (
        "multi-register",
        ops("txn [[:w :x 1] [:w :y 2]]"),
        ops("read [[:r :x nil] [:r :y nil]] -> [[:r :x 1] [:r :y 2]]"),
        ops("read [[:r :x nil] [:r :y nil]] -> [[:r :x 2] [:r :y 2]]"),
    ),
}
