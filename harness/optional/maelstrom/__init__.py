"""Programs that speak Maelstrom's protocol: their runtime, client and workloads."""
