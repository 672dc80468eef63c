"""Confluent's Protobuf definitions, for generated code that imports them."""
