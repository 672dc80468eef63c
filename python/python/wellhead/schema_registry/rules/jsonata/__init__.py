"""Rules written in JSONata."""
