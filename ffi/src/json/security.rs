//! Admin operations on ACLs, SCRAM credentials and leader election.

use super::{RequestField, error, optional_error};
use serde_json::{Value, json};
use std::time::Duration;
use wellhead::Admin;
use wellhead::admin::{Acl, AclFilter, ScramChange, ScramCredential};
use wellhead_base::{Code, Error, Result};

impl RequestField<'_> {
    fn byte(&self, default: i8) -> Result<i8> {
        i8::try_from(self.int(i64::from(default))?).map_err(|_| self.type_error("an 8-bit integer"))
    }
    fn string(&self) -> Result<String> {
        self.text().map(str::to_owned)
    }
    fn string_or_none(&self) -> Result<Option<String>> {
        Ok(self.text_or_none()?.map(str::to_owned))
    }
    /// Bytes as hexadecimal digits.
    fn hex(&self) -> Result<Vec<u8>> {
        let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(self.text()?.as_bytes());
        bytes.map_err(|_| self.type_error("bytes in hexadecimal"))
    }
    fn acl(&self) -> Result<Acl> {
        Ok(Acl {
            resource_type: self.get("resource_type").byte(0)?,
            name: self.get("name").string()?,
            pattern: self.get("pattern").byte(3)?,
            principal: self.get("principal").string()?,
            host: self.get("host").string()?,
            operation: self.get("operation").byte(0)?,
            permission: self.get("permission").byte(0)?,
        })
    }
    fn acl_filter(&self) -> Result<AclFilter> {
        Ok(AclFilter {
            resource_type: self.get("resource_type").byte(1)?,
            name: self.get("name").string_or_none()?,
            pattern: self.get("pattern").byte(1)?,
            principal: self.get("principal").string_or_none()?,
            host: self.get("host").string_or_none()?,
            operation: self.get("operation").byte(1)?,
            permission: self.get("permission").byte(1)?,
        })
    }
    fn scram_change(&self) -> Result<(String, ScramChange)> {
        let mechanism = self.get("mechanism").byte(0)?;
        let change = if self.get("delete").flag()? {
            ScramChange::Delete { mechanism }
        } else {
            let credential =
                ScramCredential { mechanism, iterations: self.get("iterations").int32(0)? };
            ScramChange::Set {
                credential,
                salt: self.get("salt").hex()?,
                salted: self.get("salted_password").hex()?,
            }
        };
        Ok((self.get("user").string()?, change))
    }
}

fn acls(all: &[Acl]) -> Value {
    let one = |a: &Acl| {
        json!({
            "resource_type": a.resource_type, "name": a.name, "pattern": a.pattern,
            "principal": a.principal, "host": a.host, "operation": a.operation,
            "permission": a.permission,
        })
    };
    all.iter().map(one).collect()
}

pub(super) fn call(
    admin: &Admin,
    op: &str,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(match op {
        "create_acls" => {
            let done = admin.create_acls(&r.get("acls").list(|a| a.acl())?, timeout)?;
            done.iter().map(|o| json!({"error": optional_error(o.as_ref().err())})).collect()
        }
        "describe_acls" => acls(&admin.describe_acls(&r.get("filter").acl_filter()?, timeout)?),
        "delete_acls" => {
            let done = admin.delete_acls(&r.get("filters").list(|f| f.acl_filter())?, timeout)?;
            done.iter()
                .map(|d| json!({"acls": acls(&d.acls), "error": optional_error(d.error.as_ref())}))
                .collect()
        }

        "describe_scram" => {
            let users = r.get("users");
            let names = users.texts()?;
            let rows =
                admin.describe_scram((!users.is_null()).then_some(names.as_slice()), timeout)?;
            let credential =
                |c: &ScramCredential| json!({"mechanism": c.mechanism, "iterations": c.iterations});
            let row = |(user, outcome): (String, Result<Vec<ScramCredential>>)| match outcome {
                Ok(all) => {
                    let all: Vec<_> = all.iter().map(credential).collect();
                    json!({"name": user, "credentials": all})
                }
                Err(e) => json!({"name": user, "error": error(&e)}),
            };
            rows.into_iter().map(row).collect()
        }
        "alter_scram" => {
            let done = admin.alter_scram(&r.get("changes").list(|c| c.scram_change())?, timeout)?;
            done.iter()
                .map(|(user, o)| json!({"name": user, "error": optional_error(o.as_ref().err())}))
                .collect()
        }

        "elect_leaders" => {
            let wanted = r.get("partitions");
            let partitions = wanted.list(|p| p.tp())?;
            let done = admin.elect_leaders(
                r.get("unclean").flag()?,
                (!wanted.is_null()).then_some(partitions.as_slice()),
                timeout,
            )?;
            let row = |(p, o): &(wellhead::TopicPartition, Result<()>)| {
                let error = optional_error(o.as_ref().err());
                json!({"topic": &*p.topic, "partition": p.partition, "error": error})
            };
            done.iter().map(row).collect()
        }
        _ => {
            return Err(Error::new(Code::INVALID_ARG, format!("unknown admin operation \"{op}\"")));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_pairs_of_digits() {
        let hex = |text: &str| RequestField(&json!(text), "salt").hex().ok();
        assert_eq!(hex("00ffA1"), Some(vec![0, 255, 0xa1]));
        assert_eq!(hex(""), Some(vec![]));
        assert_eq!((hex("0"), hex("0g"), hex("\u{e9}")), (None, None, None));
    }

    #[test]
    fn a_filter_without_members_matches_all() {
        assert_eq!(RequestField(&json!({}), "filter").acl_filter().unwrap(), AclFilter::default());
        assert!(RequestField(&json!({"operation": 300}), "filter").acl_filter().is_err());
    }
}
