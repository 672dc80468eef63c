//! SCRAM users and ACLs.

use crate::request::Request;
use crate::session::TIMEOUT;
use serde_json::{Value, json};
use wellhead_auth::acl::{Kind, Operation, Pattern, Permission};
use wellhead_base::{Code, Result};
use wellhead_client::admin::AclFilter;

pub fn users(request: &Request<'_>) -> Result<Value> {
    let users = request.admin().describe_scram(None, TIMEOUT)?.into_iter().map(|(name, found)| {
        let credentials = request.optional("Some credentials", found).unwrap_or_default();
        let mechanisms = credentials.iter().map(|credential| match credential.mechanism {
            1 => "SCRAM-SHA-256",
            2 => "SCRAM-SHA-512",
            _ => "unknown",
        });
        json!({ "name": name, "mechanisms": mechanisms.collect::<Value>() })
    });
    Ok(json!({ "users": users.collect::<Value>() }))
}

pub fn acls(request: &Request<'_>) -> Result<Value> {
    let acls = match request.admin().describe_acls(&AclFilter::default(), TIMEOUT) {
        Err(e) if e.code == Code::SECURITY_DISABLED => Vec::new(),
        acls => acls?,
    };
    let rows = acls.iter().map(|acl| {
        json!({
            "principal": acl.principal,
            "host": acl.host,
            "permission": Permission::of_id(acl.permission).map(Permission::name),
            "operation": Operation::of_id(acl.operation).map(Operation::name),
            "type": Kind::of_id(acl.resource_type).map(Kind::name),
            "pattern": Pattern::of_id(acl.pattern).map(Pattern::name),
            "name": acl.name,
        })
    });
    Ok(json!({ "acls": rows.collect::<Value>() }))
}
