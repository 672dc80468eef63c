"""The `DLQ` action, which sends rejected records to a dead-letter topic."""
