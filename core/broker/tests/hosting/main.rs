//! Tests the extension interface and HTTP ingest on one and on three nodes with TLS, SASL and ACLs.
#![cfg(all(feature = "cluster", feature = "tls", feature = "ingest"))]

mod extension;
mod fixture;
mod ingest;
