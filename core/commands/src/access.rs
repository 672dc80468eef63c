//! `wellhead user` and `wellhead acl`: SCRAM credentials and ACLs.
//!
//! With --data, the owner of a node's directory authenticates without a user, and can create the
//! first one.

use crate::args::{AclCommand, Grant, OwnerArgs, UserCommand};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::Out;
use crate::owner::connect_as_owner;
use crate::stderr::{note, print_status};
use serde_json::json;
use std::io::{self, BufRead, IsTerminal, Write};
use wellhead::admin::{Acl, AclFilter, ScramChange};
use wellhead::{Admin, Code};
use wellhead_sys::TerminalMode;

const MECHANISMS: [(i8, &str); 2] = [(1, "SCRAM-SHA-256"), (2, "SCRAM-SHA-512")];
const RESOURCE_TYPES: [(i8, &str); 5] =
    [(2, "topic"), (3, "group"), (4, "cluster"), (5, "transactional-id"), (6, "token")];
const OPERATIONS: [(i8, &str); 11] = [
    (2, "all"),
    (3, "read"),
    (4, "write"),
    (5, "create"),
    (6, "delete"),
    (7, "alter"),
    (8, "describe"),
    (9, "cluster-action"),
    (10, "describe-configs"),
    (11, "alter-configs"),
    (12, "idempotent-write"),
];
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
/// A principal type of some other Kafka authorizers.
const GROUP: &str = "Group:";

fn name_of(all: &[(i8, &'static str)], id: i8) -> String {
    all.iter()
        .find(|(n, _)| *n == id)
        .map_or_else(|| id.to_string(), |(_, name)| (*name).to_owned())
}

/// Prompts twice on a terminal, without echo; otherwise reads the first line of stdin.
fn password(name: &str) -> Result<String> {
    let input = io::stdin();
    let line = || {
        let mut line = String::new();
        input.lock().read_line(&mut line)?;
        Ok::<_, io::Error>(line.trim_end_matches(['\r', '\n']).to_owned())
    };
    let typed = if input.is_terminal() {
        let hidden = |prompt: &str| -> Result<String> {
            let terminal = TerminalMode::current()?;
            let _ = write!(io::stderr(), "{prompt}");
            let typed = terminal.without_echo(line)?;
            print_status("");
            typed.map_err(|e| Failure::new(format!("The password cannot be read: {e}")))
        };
        let first = hidden(&format!("Password of {name}: "))?;
        if first != hidden("Repeat the password: ")? {
            return Err(
                Failure::new("The two passwords are not the same").hint("Nothing was changed.")
            );
        }
        first
    } else {
        line().map_err(|e| {
            Failure::new(format!("The password cannot be read: {e}")).hint("Nothing was changed.")
        })?
    };
    if typed.is_empty() {
        Err(Failure::new("The password is empty").hint("Nothing was changed."))
    } else {
        Ok(typed)
    }
}

/// Strips the `User:` prefix from a principal.
fn strip_principal_type(name: String) -> String {
    name.strip_prefix("User:").map_or(name.clone(), str::to_owned)
}

pub fn user(global: &Global, command: UserCommand) -> CommandResult {
    let mut out = Out::stdout(global.json);
    match command {
        UserCommand::Add { name, admin: all, own } => {
            let name = strip_principal_type(name);
            let (cluster, admin) = connect_as_owner(global, &own)?;
            let password = password(&name)?;
            admin
                .set_password(&name, &password, cluster.timeout)
                .map_err(|e| cluster.failure(&e))?;

            if all {
                let kinds = [(2, "*"), (3, "*"), (4, "kafka-cluster"), (5, "*"), (6, "*")];
                let user_principal = format!("User:{name}");
                let wanted: Vec<Acl> = kinds
                    .iter()
                    .map(|(kind, resource)| {
                        acl_binding(&user_principal, *kind, resource, LITERAL, 2, ALLOW)
                    })
                    .collect();
                create(&cluster, &admin, &wanted)?;
            }

            if out.json {
                out.value(&json!({ "user": name, "admin": all }))?;
            } else {
                out.line(&format!("Set the password of {name}."))?;
                if !all && acls_of(&cluster, &admin, Some(&name)).is_ok_and(|a| a.is_empty()) {
                    note(format!(
                        "No ACL names {name} yet. Give access with `wellhead acl grant`, or \
                         create an administrator with --admin."
                    ));
                }
            }
        }

        UserCommand::List { own } => {
            let (cluster, admin) = connect_as_owner(global, &own)?;
            let users =
                admin.describe_scram(None, cluster.timeout).map_err(|e| cluster.failure(&e))?;
            for (name, credentials) in users {
                let known: Vec<String> = credentials
                    .unwrap_or_default()
                    .iter()
                    .map(|c| name_of(&MECHANISMS, c.mechanism))
                    .collect();
                if out.json {
                    out.value(&json!({ "user": name, "mechanisms": known }))?;
                } else {
                    out.line(&name)?;
                }
            }
        }

        UserCommand::Delete { name, own } => {
            let name = strip_principal_type(name);
            let (cluster, admin) = connect_as_owner(global, &own)?;
            let there = admin
                .describe_scram(Some(&[&name]), cluster.timeout)
                .map_err(|e| cluster.failure(&e))?;
            let credentials = there
                .into_iter()
                .next()
                .map_or(Ok(Vec::new()), |(_, c)| c)
                .map_err(|e| cluster.failure(&e))?;

            let acls = acls_of(&cluster, &admin, Some(&name)).unwrap_or_default();
            let changes: Vec<_> = credentials
                .iter()
                .map(|c| (name.clone(), ScramChange::Delete { mechanism: c.mechanism }))
                .collect();
            for (_, done) in
                admin.alter_scram(&changes, cluster.timeout).map_err(|e| cluster.failure(&e))?
            {
                done.map_err(|e| cluster.failure(&e))?;
            }

            note(format!(
                "{name} is deleted. Wellhead brokers also delete the user's {} ACL(s), close its \
                 connections, revoke its delegation tokens and stop its stored queries. Its quotas \
                 remain, as does any certificate, OAuth token or sasl.jaas.config password for \
                 this name.",
                acls.len()
            ));
        }
    }

    out.flush()
}

pub fn acl(global: &Global, command: AclCommand) -> CommandResult {
    match command {
        AclCommand::Grant(g) => grant(global, &g),
        AclCommand::Revoke(g) => revoke(global, &g),
        AclCommand::List { name, own } => list_acls(global, name.as_deref(), &own),
    }
}

fn grant(global: &Global, g: &Grant) -> CommandResult {
    if let Some((kind, name)) = g.name.split_once(':')
        && kind != "User"
        && kind.eq_ignore_ascii_case("User")
    {
        return Err(Failure::new(format!("The principal type \"{kind}\" matches no client"))
            .hint(format!("Write User:{name}, or User:{} if that is the user's name.", g.name)));
    }
    let (cluster, admin) = connect_as_owner(global, &g.own)?;
    let wanted = acl_bindings(g)?;
    create(&cluster, &admin, &wanted)?;
    if g.name.starts_with(GROUP) {
        note(format!(
            "Wellhead brokers have no group principals, so this ACL matches no client there. For \
             a user with this name, write User:{}",
            g.name
        ));
    }
    Ok(())
}

fn revoke(global: &Global, g: &Grant) -> CommandResult {
    let (cluster, admin) = connect_as_owner(global, &g.own)?;
    let filters: Vec<AclFilter> = if g.operation.is_none() {
        vec![AclFilter::default()]
    } else {
        let filter = |a: Acl| AclFilter {
            resource_type: a.resource_type,
            name: Some(a.name),
            pattern: a.pattern,
            principal: None,
            host: None,
            operation: a.operation,
            permission: a.permission,
        };
        acl_bindings(g)?.into_iter().map(filter).collect()
    };
    let filters: Vec<_> = filters.iter().flat_map(|f| for_user(f, &g.name)).collect();
    let mut gone = 0;
    for done in admin.delete_acls(&filters, cluster.timeout).map_err(|e| cluster.failure(&e))? {
        if let Some(e) = done.error {
            return Err(cluster.failure(&e));
        }
        gone += done.acls.len();
    }
    if gone == 0 {
        return Err(Failure::new("There is no such ACL").hint("`wellhead acl list` shows them."));
    }
    note(format!("ACLs deleted: {gone}"));
    Ok(())
}

/// The ACLs of one user, or of all.
fn acls_of(cluster: &Cluster, admin: &Admin, name: Option<&str>) -> Result<Vec<Acl>> {
    let any = AclFilter::default();
    let mut all = Vec::new();
    for filter in name.map_or_else(|| vec![any.clone()], |name| for_user(&any, name)) {
        all.extend(admin.describe_acls(&filter, cluster.timeout).map_err(|e| cluster.failure(&e))?);
    }
    Ok(all)
}

fn list_acls(global: &Global, name: Option<&str>, own: &OwnerArgs) -> CommandResult {
    let mut out = Out::stdout(global.json);
    let (cluster, admin) = connect_as_owner(global, own)?;
    let all = acls_of(&cluster, &admin, name)?;

    let resource = |a: &Acl| {
        format!(
            "{}:{}{}",
            name_of(&RESOURCE_TYPES, a.resource_type),
            a.name,
            if a.pattern == PREFIXED { "*" } else { "" }
        )
    };
    let may = |a: &Acl| if a.permission == DENY { "may not" } else { "may" };

    if out.json {
        for a in &all {
            out.value(&json!({
                "principal": a.principal,
                "host": a.host,
                "permission": may(a),
                "operation": name_of(&OPERATIONS, a.operation),
                "resource": resource(a),
            }))?;
        }
    } else {
        let row = |a: &Acl| {
            vec![
                a.principal.clone(),
                may(a).to_owned(),
                name_of(&OPERATIONS, a.operation),
                resource(a),
                a.host.clone(),
            ]
        };
        let rows: Vec<Vec<String>> = all.iter().map(row).collect();
        out.table(&["WHO", "", "OPERATION", "RESOURCE", "FROM"], &rows)?;
    }
    out.flush()
}

/// A colon is part of the user name, as in `wellhead user add`.
fn principal(name: &str) -> String {
    if name.starts_with(GROUP) {
        name.to_owned()
    } else {
        format!("User:{}", strip_principal_type(name.into()))
    }
}

/// Restricts a filter to a user. `a:b` also finds the ACLs that have `a` as their principal type.
fn for_user(filter: &AclFilter, name: &str) -> Vec<AclFilter> {
    let mut principals = vec![principal(name)];
    principals.extend(name.contains(':').then(|| name.to_owned()));
    principals.dedup();
    principals.into_iter().map(|p| AclFilter { principal: Some(p), ..filter.clone() }).collect()
}

fn acl_binding(
    principal: &str,
    resource_type: i8,
    name: &str,
    pattern: i8,
    operation: i8,
    permission: i8,
) -> Acl {
    Acl {
        resource_type,
        name: name.to_owned(),
        pattern,
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation,
        permission,
    }
}

/// The ACL bindings for a grant such as `read orders group:billing-*`.
fn acl_bindings(g: &Grant) -> Result<Vec<Acl>> {
    let asked = g.operation.as_deref().unwrap_or("all").to_ascii_lowercase().replace('_', "-");
    let known = || OPERATIONS.map(|(_, name)| name).join(", ");
    let (operation, _) = OPERATIONS.iter().find(|(_, name)| *name == asked).ok_or_else(|| {
        Failure::new(format!("There is no operation \"{asked}\""))
            .hint(format!("The operations are {}.", known()))
    })?;

    if g.resources.is_empty() {
        return Err(Failure::new("No resource is given")
            .hint("Name a topic (orders, or orders-* for a prefix), group:NAME, or cluster."));
    }

    let one = |resource: &String| {
        let (kind, name) = match resource.split_once(':') {
            _ if resource == "cluster" => (4, "kafka-cluster"),
            Some((kind, name)) => match RESOURCE_TYPES.iter().find(|(_, k)| *k == kind) {
                Some((id, _)) => (*id, name),
                None => {
                    return Err(Failure::new(format!("There is no resource type \"{kind}\""))
                        .hint(format!(
                            "The types are {}.",
                            RESOURCE_TYPES.map(|(_, k)| k).join(", ")
                        )));
                }
            },
            None => (2, resource.as_str()),
        };

        let (name, pattern) = match name.strip_suffix('*') {
            Some(beginning) if !beginning.is_empty() => (beginning, PREFIXED),
            _ => (name, LITERAL),
        };
        Ok(acl_binding(
            &principal(&g.name),
            kind,
            name,
            pattern,
            *operation,
            if g.deny { DENY } else { ALLOW },
        ))
    };

    g.resources.iter().map(one).collect()
}

fn create(cluster: &Cluster, admin: &Admin, wanted: &[Acl]) -> CommandResult {
    for done in admin.create_acls(wanted, cluster.timeout).map_err(|e| cluster.failure(&e))? {
        done.map_err(|e| match e.code {
            Code::SECURITY_DISABLED => Failure::new(
                "This broker does not authenticate clients, so ACLs would have no effect",
            )
            .hint(
                "Start it with `wellhead serve --sasl`, and add --tls if other hosts can reach it.",
            ),
            _ => cluster.failure(&e),
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_parse_into_acl_bindings() {
        let grant = |operation: &str, resources: &[&str]| Grant {
            name: "ann".into(),
            operation: Some(operation.into()),
            resources: resources.iter().map(|r| (*r).to_owned()).collect(),
            deny: false,
            own: OwnerArgs::default(),
        };
        let all =
            acl_bindings(&grant("read", &["orders", "logs-*", "*", "group:g", "cluster"])).unwrap();
        let reported: Vec<_> = all
            .iter()
            .map(|a| (a.resource_type, a.name.as_str(), a.pattern, a.operation))
            .collect();
        assert_eq!(
            reported,
            [
                (2, "orders", 3, 3),
                (2, "logs-", 4, 3),
                (2, "*", 3, 3),
                (3, "g", 3, 3),
                (4, "kafka-cluster", 3, 3)
            ]
        );
        assert_eq!((all[0].principal.as_str(), all[0].permission), ("User:ann", ALLOW));
        assert!(
            acl_bindings(&grant("reed", &["a"])).is_err()
                && acl_bindings(&grant("read", &[])).is_err()
                && acl_bindings(&grant("read", &["x:y"])).is_err()
        );
    }
}
