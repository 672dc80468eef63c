//! REST errors. Codes and messages match Confluent Schema Registry, because clients inspect both.

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryError {
    pub status: u16,
    pub code: u32,
    pub message: String,
}

pub type RegistryResult<T> = Result<T, RegistryError>;

/// The HTTP status is the first three digits of the code.
fn with_code(code: u32, message: String) -> RegistryError {
    let status = if code > 999 { code / 100 } else { code };
    RegistryError { status: status as u16, code, message }
}

pub fn no_such_path() -> RegistryError {
    with_code(404, "HTTP 404 Not Found".into())
}
pub fn no_such_method() -> RegistryError {
    with_code(405, "HTTP 405 Method Not Allowed".into())
}
pub fn bad_request(why: impl Into<String>) -> RegistryError {
    with_code(400, why.into())
}
pub fn subject_not_found(subject: &str) -> RegistryError {
    with_code(40401, format!("Subject '{subject}' not found."))
}
pub fn version_not_found(version: i32) -> RegistryError {
    with_code(40402, format!("Version {version} not found."))
}
/// `what` is an id or a GUID, or empty for a lookup by schema text.
pub fn schema_not_found(what: &str) -> RegistryError {
    let space = if what.is_empty() { "" } else { " " };
    with_code(40403, format!("Schema{space}{what} not found"))
}
pub fn subject_deleted(subject: &str) -> RegistryError {
    with_code(
        40404,
        format!("Subject '{subject}' was soft deleted.Set permanent=true to delete permanently"),
    )
}
pub fn subject_not_deleted(subject: &str) -> RegistryError {
    with_code(
        40405,
        format!("Subject '{subject}' was not deleted first before being permanently deleted"),
    )
}
pub fn version_deleted(subject: &str, version: i32) -> RegistryError {
    with_code(
        40406,
        format!(
            "Subject '{subject}' Version {version} was soft deleted.Set permanent=true to delete \
             permanently"
        ),
    )
}
pub fn version_not_deleted(subject: &str, version: i32) -> RegistryError {
    with_code(
        40407,
        format!(
            "Subject '{subject}' Version {version} was not deleted first before being permanently \
             deleted"
        ),
    )
}
pub fn no_config(subject: &str) -> RegistryError {
    with_code(
        40408,
        format!("Subject '{subject}' does not have subject-level compatibility configured"),
    )
}
pub fn no_mode(subject: &str) -> RegistryError {
    with_code(40409, format!("Subject '{subject}' does not have subject-level mode configured"))
}
pub fn incompatible(subject: &str, incompatibilities: &[String]) -> RegistryError {
    let details = incompatibilities.join(", ");
    with_code(
        40901,
        format!(
            "Schema being registered is incompatible with an earlier schema for subject \
             \"{subject}\", details: [{details}]"
        ),
    )
}
pub fn invalid_schema(why: impl Into<String>) -> RegistryError {
    with_code(42201, why.into())
}
pub fn invalid_version(version: &str) -> RegistryError {
    with_code(
        42202,
        format!(
            "The specified version '{version}' is not a valid version id. Allowed values are \
             between [1, 2^31-1] and the string \"latest\""
        ),
    )
}
pub fn invalid_level() -> RegistryError {
    let levels = "none, backward, forward, full, backward_transitive, forward_transitive, and \
     full_transitive";
    with_code(42203, format!("Invalid compatibility level. Valid values are {levels}"))
}
pub fn invalid_mode(why: &str) -> RegistryError {
    with_code(42204, why.into())
}
pub fn not_permitted(why: impl Into<String>) -> RegistryError {
    with_code(42205, why.into())
}
pub fn reference_exists(subject: &str, version: i32) -> RegistryError {
    with_code(
        42206,
        format!(
            "One or more references exist to the schema \
             {{magic=1,keytype=SCHEMA,subject={subject},version={version}}}."
        ),
    )
}
pub fn invalid_subject(subject: &str) -> RegistryError {
    with_code(42208, format!("The specified subject '{subject}' is not a valid."))
}
pub fn too_large(why: impl Into<String>) -> RegistryError {
    with_code(42209, why.into())
}
pub fn over_budget(limit: &str) -> RegistryError {
    too_large(format!(
        "Parsing and comparing the schemas takes {limit}, which is the registry's limit for one \
         request. Simplify the schema, or use a non-transitive compatibility level or NONE."
    ))
}
pub fn invalid_rules(why: impl Into<String>) -> RegistryError {
    with_code(42210, why.into())
}
pub fn context_not_empty(context: &str) -> RegistryError {
    with_code(42211, format!("The specified context '{context}' is not empty."))
}
pub fn invalid_association(why: impl Into<String>) -> RegistryError {
    with_code(42212, format!("The association specified is invalid: {}", why.into()))
}
pub fn association_conflict(code: u32, why: String) -> RegistryError {
    with_code(code, why)
}
pub fn association_not_found(resource: &str) -> RegistryError {
    with_code(40410, format!("Association for '{resource}' not found."))
}
/// The records could not be written.
pub fn store_error(why: impl Into<String>) -> RegistryError {
    with_code(50001, why.into())
}
