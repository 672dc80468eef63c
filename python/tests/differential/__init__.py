"""The generator and the engines of test_statements.py."""
