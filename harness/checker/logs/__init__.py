"""The check of logs such as Kafka's (:mod:`harness.core.history.logs`)."""
