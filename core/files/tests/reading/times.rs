//! Dates and times that a reader may change, and must report.

use crate::common::of;

#[test]
fn a_year_that_may_be_first_is_reported() {
    let spark = "day,n\n17/06/09,1\n17/06/10,2\n";
    for (text, options, first_row, is_reported) in [
        (spark, "", "2009-06-17T00:00:00|1", true),
        (spark, "type=day=timestamp", "2009-06-17T00:00:00|1", true),
        (spark, "dates=dmy", "2009-06-17T00:00:00|1", false),
        (spark, "dates=ymd", "2017-06-09T00:00:00|1", false),
        ("day,n\n17/06/09,1\n17/06/99,2\n", "", "2009-06-17T00:00:00|1", false),
        ("day,n\n17/06/2009,1\n01/02/2009,2\n", "", "2009-06-17T00:00:00|1", false),
        ("day,n\n06/17/2009,1\n01/02/2009,2\n", "dates=ymd", "2009-06-17T00:00:00|1", false),
    ] {
        let (_, rows, messages) = of("t.csv", text, options);
        assert_eq!(rows[0], first_row, "{text} {options}");
        assert_eq!(messages.contains("with the year last"), is_reported, "{text} {options}");
    }
}
