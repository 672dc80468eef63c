//! The templates of `to_char` for numbers: `9`, `0`, separators, `FM`, and a prefix or suffix such
//! as `$` or `%`. Signs, currencies and the other fields are refused.

use crate::decimal::{DIGITS_MAX, read, write};

/// `number` is a decimal's text.
pub fn format(number: &str, template: &str) -> Option<String> {
    let (is_padded, template) = match template.get(..2) {
        Some("FM" | "fm") => (false, &template[2..]),
        _ => (true, template),
    };
    let template = template.replace('G', ",").replace('D', ".");
    let (start, end) = (template.find(['9', '0', '.'])?, template.rfind(['9', '0'])? + 1);
    let (prefix, body, suffix) = (&template[..start], template.get(start..end)?, &template[end..]);
    let (whole, fraction) = body.split_once('.').unwrap_or((body, ""));
    let is_supported = !whole.is_empty()
        && whole.chars().all(|c| "90,".contains(c))
        && fraction.chars().all(|c| "90".contains(c))
        && [prefix, suffix].concat().chars().all(|c| " $%#€£()".contains(c));
    let scale = u8::try_from(fraction.len()).ok().filter(|n| is_supported && *n <= DIGITS_MAX)?;

    let (units, mut digits) = (read(number.as_bytes(), scale).ok()?.0, String::new());
    write(units.checked_abs()?, scale, &mut digits);
    let (integer, mut decimals) = digits.split_once('.').unwrap_or((&digits, ""));
    let integer = if integer == "0" && scale > 0 { "" } else { integer };
    let places = whole.chars().filter(|c| *c != ',').count();
    let blank = places.checked_sub(integer.len())?;

    // From the first 0 on, missing digits are zeros.
    let (mut padding, mut shown, mut place) = (String::from(" "), String::new(), 0);
    for c in whole.chars() {
        match c {
            ',' if !shown.is_empty() => shown.push(','),
            '9' | '0' if place >= blank => shown.push(integer.as_bytes()[place - blank].into()),
            '9' | '0' if c == '0' || !shown.is_empty() => shown.push('0'),
            _ => padding.push(' '),
        }
        place += usize::from(c != ',');
    }

    if !is_padded {
        let kept = fraction.rfind('0').map_or(0, |at| at + 1);
        decimals = &decimals[..decimals.trim_end_matches('0').len().max(kept)];
        padding.clear();
        if shown.is_empty() && decimals.is_empty() {
            shown.push('0');
        }
    }
    if units < 0 {
        padding.pop();
        padding.push('-');
    }
    let point = if scale > 0 { "." } else { "" };
    Some([prefix, &padding, &shown, point, decimals, suffix].concat())
}
