"""The generators and engines of test_statements.py and test_sql_differential.py."""
