//! Updates the SASL credentials of a running client.
#![allow(unsafe_code)]

use crate::boundary::{ffi_call, wh_error};
use crate::handle::{self, Object};
use crate::lists::{properties, wh_property};
use wellhead::Token;
use wellhead_base::{Code, Error, Result};

/// Sets the credentials that a producer, consumer or admin client uses for new connections.
///
/// For PLAIN and SCRAM, pass `sasl.username` and `sasl.password`; other mechanisms ignore them. For
/// OAUTHBEARER, pass `token`, `expires.ms` (Unix time) and any `extension.NAME`. An empty token
/// keeps the previous one. A token for a client that does not use OAUTHBEARER returns STATE (-172).
///
/// # Safety
/// `properties_ptr` points to `property_count` properties; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_set_credentials(
    client: u64,
    properties_ptr: *const wh_property,
    property_count: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let given = unsafe { properties(properties_ptr, property_count)? };
        let client = handle::get(client)?;

        let get = |name: &str| given.iter().find(|(k, _)| k == name).map(|(_, v)| v.as_str());
        if let Some(value) = get("token") {
            let expires_ms = get("expires.ms")
                .and_then(|ms| ms.parse().ok())
                .ok_or_else(|| Error::invalid_arg("expires.ms must be an integer"))?;
            let extension = |(k, v): &(String, String)| {
                k.strip_prefix("extension.").map(|name| (name.to_owned(), v.clone()))
            };
            let token = Token {
                value: value.to_owned(),
                expires_ms,
                extensions: given.iter().filter_map(extension).collect(),
            };

            return match client {
                Object::Producer(p) => p.set_token(token),
                Object::Consumer(c) => c.set_token(token),
                Object::ShareConsumer(c) => c.set_token(token),
                Object::Admin(a) => a.admin.set_token(token),
                _ => not_a_client(),
            };
        }

        let (Some(user), Some(password)) = (get("sasl.username"), get("sasl.password")) else {
            return Err(Error::invalid_arg(
                "expected either token, or sasl.username and sasl.password",
            ));
        };
        match client {
            Object::Producer(p) => p.set_credentials(user, password),
            Object::Consumer(c) => c.set_credentials(user, password),
            Object::ShareConsumer(c) => c.set_credentials(user, password),
            Object::Admin(a) => a.admin.set_credentials(user, password),
            _ => return not_a_client(),
        }
        Ok(())
    })
}

fn not_a_client() -> Result<()> {
    Err(Error::new(Code::INVALID_TYPE, "the handle is not a client"))
}
