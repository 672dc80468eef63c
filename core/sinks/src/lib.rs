//! Exactly-once sinks: Parquet files and PostgreSQL tables.
