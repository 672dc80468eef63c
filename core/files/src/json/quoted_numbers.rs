//! Reads a number in quotes as a number, where the other values of its field are numbers.

use wellhead_expr::decode::json;

/// The object without the quotes around the numbers of these fields. None if it has none.
pub fn unquote(object: &[u8], fields: &[String]) -> Option<Vec<u8>> {
    if !object.starts_with(b"{") || json::check(object).is_err() {
        return None;
    }
    let (mut out, mut copied) = (Vec::new(), 0);
    let visited = json::children(object, |name, value| {
        if let [b'"', number @ .., b'"'] = value
            && fields.iter().any(|field| field == name)
            && number.trim_ascii() == number
            && serde_json::from_slice::<serde_json::Number>(number).is_ok()
        {
            let at = value.as_ptr().addr() - object.as_ptr().addr();
            out.extend_from_slice(&object[copied..at]);
            out.extend_from_slice(number);
            copied = at + value.len();
        }
        Ok(())
    });
    (visited.is_ok() && copied > 0).then(|| [&out, &object[copied..]].concat())
}
