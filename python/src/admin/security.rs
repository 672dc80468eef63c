//! ACLs and users' SCRAM credentials, as plain tuples for the Python side.

use super::{ItemResult, error, item_results};
use crate::errors::KafkaError;
use pyo3::prelude::*;
use wellhead::admin::{Acl, AclFilter, DeletedAcls, ScramChange, ScramCredential};
use wellhead_base::Result;

/// (resource type, name, pattern, principal, host, operation, permission); Kafka's numbers.
pub type AclBindingTuple = (i8, String, i8, String, String, i8, i8);
/// Like a binding, but 1 (ANY) and `None` match everything.
pub type AclFilterTuple = (i8, Option<String>, i8, Option<String>, Option<String>, i8, i8);
/// (user, mechanism, (iterations, salt, salted password)). `None` deletes the credential.
pub type ScramChangeTuple = (String, i8, Option<(i32, Vec<u8>, Vec<u8>)>);

pub fn acl(
    (resource_type, name, pattern, principal, host, operation, permission): AclBindingTuple,
) -> Acl {
    Acl { resource_type, name, pattern, principal, host, operation, permission }
}

pub fn filter(
    (resource_type, name, pattern, principal, host, operation, permission): AclFilterTuple,
) -> AclFilter {
    AclFilter { resource_type, name, pattern, principal, host, operation, permission }
}

pub fn binding(a: Acl) -> AclBindingTuple {
    (a.resource_type, a.name, a.pattern, a.principal, a.host, a.operation, a.permission)
}

pub fn created(py: Python<'_>, list: &[Result<()>]) -> PyResult<Vec<Option<Py<KafkaError>>>> {
    list.iter().map(|r| error(py, r.as_ref().err())).collect()
}

pub fn deleted(
    py: Python<'_>,
    list: Vec<DeletedAcls>,
) -> PyResult<Vec<(Option<Py<KafkaError>>, Vec<AclBindingTuple>)>> {
    list.into_iter()
        .map(|d| Ok((error(py, d.error.as_ref())?, d.acls.into_iter().map(binding).collect())))
        .collect()
}

pub fn change((user, mechanism, set): ScramChangeTuple) -> (String, ScramChange) {
    let change = match set {
        Some((iterations, salt, salted)) => {
            ScramChange::Set { credential: ScramCredential { mechanism, iterations }, salt, salted }
        }
        None => ScramChange::Delete { mechanism },
    };
    (user, change)
}

pub fn credentials(
    py: Python<'_>,
    list: Vec<(String, Result<Vec<ScramCredential>>)>,
) -> PyResult<Vec<ItemResult<Vec<(i8, i32)>>>> {
    item_results(py, list, |all| Ok(all.into_iter().map(|c| (c.mechanism, c.iterations)).collect()))
}
