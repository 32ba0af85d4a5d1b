"""Shapes links with the kernel's traffic control, so that no packet passes through a process.

In the receiving node, a filter (:mod:`.filters`) redirects the packets of a shaped link to a device
of the agent (:mod:`.devices`). There a program (:mod:`.classifier`) puts each packet into one lane
(:mod:`.lanes`), which is a queue with a delay and a rate (:mod:`.queues`). The packet then
continues where it was taken. The queues of the node's own devices never change.
"""
