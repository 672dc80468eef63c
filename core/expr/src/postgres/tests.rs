//! Round trips and arbitrary input. `tests/interop/test_postgres_dialect.py` checks the values.

use super::interval::Interval;
use super::json::{Json, Layout};
use super::timestamp::{self, DAY};
use super::zone::Zone;
use super::{number_template, pattern, text, time_template};
use proptest::prelude::*;

const TIMES: std::ops::Range<i64> = -719_162 * DAY..2_932_897 * DAY;

proptest! {
    #[test]
    fn stored_timestamps_round_trip_and_sort(a in TIMES, b in TIMES, is_instant: bool) {
        let [first, second] = [a, b].map(|time| timestamp::stored_text(time, is_instant).unwrap());
        prop_assert_eq!(timestamp::parse_stored(&first), Some(a));
        prop_assert_eq!(first.cmp(&second), a.cmp(&b));
    }

    #[test]
    fn intervals_round_trip(
        months in -9999..9999i64,
        days in -9999..9999i64,
        micros: i64,
        shift in 8..64,
    ) {
        let interval = Interval::new(months, days, micros >> shift).unwrap();
        prop_assert_eq!(Interval::parse(&interval.to_string()), Some(interval));
        prop_assert_eq!(Interval::unpack(interval.pack()), Some(interval));
    }

    #[test]
    fn arrays_round_trip(
        elements in prop::collection::vec(prop::option::of(r#"[a ,{}"\\]{0,4}|NULL"#), 0..4),
    ) {
        let borrowed: Vec<_> = elements.iter().map(Option::as_deref).collect();
        prop_assert_eq!(text::parse_array(&text::of_array(&borrowed)), Some(elements));
    }

    #[test]
    fn no_time_causes_a_panic(
        input in "(2024-02-29|P|@)?([-+]?[0-9]{0,19}([-:./ TZé]|mon|day|y| ago| PM){1,2}){0,4}\
                  [0-9]{0,19}",
        template in r#"(FM|YYYY|YY|MM|Mon|DD|th|HH12|HH24|MI|MS|US|AM|FF3|TZ|OF|TZH|TZM|DDD|["\\ :é-]){0,8}"#,
        time: i64,
        shift in 0..10,
    ) {
        let _ = (timestamp::parse_stored(&input), Interval::parse(&input), Zone::parse(&input));
        let _ = time_template::parse(&input, &template);
        let _ = time_template::format(time >> shift, Zone::parse("Asia/Kolkata"), &template);
    }

    #[test]
    fn no_text_causes_a_panic(
        input in r#"(FM|null|1e9|[-\[\]{}()"\\,:%$.90sLxé ]){0,12}"#,
        n in "-?[0-9]{1,9}[.][0-9]{1,4}",
    ) {
        let _ = (text::parse_array(&input), text::parse_bytes(&input), text::parse_uuid(&input));
        let _ = (text::format(&input, &[Some("a"), None]), number_template::format(&n, &input));
        let _ = (number_template::parse(&n, &input), pattern::translate(&input, "|x"), pattern::of_similar(&input));
        if let Some(json) = Json::parse(&input) {
            let printed = json.to_json(Layout::Line);
            let again = Json::parse(&printed).map(|json| json.to_json(Layout::Line));
            prop_assert_eq!(again, Some(printed));
        }
    }
}

#[test]
fn deep_json_is_refused() {
    assert!(Json::parse(&("[".repeat(100_000) + &"]".repeat(100_000))).is_none());
}
