"""Where the README and the examples of confluent-kafka import the classes for asyncio from."""
