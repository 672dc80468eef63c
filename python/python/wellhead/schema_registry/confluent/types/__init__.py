"""The legacy import path of `confluent.type`."""
