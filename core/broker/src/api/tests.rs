//! Tests of the API table.

use super::*;

#[test]
fn the_table_is_sorted_so_that_the_search_finds_every_row() {
    assert!(TABLE.windows(2).all(|w| (w[0].key as i16) < (w[1].key as i16)));
    for r in TABLE {
        assert!(find_handler(r.key).is_some_and(|found| found.key == r.key), "{}", r.key);
        assert!(
            r.audience == Audience::Nodes || r.key.api().broker,
            "{} belongs to a broker's listener",
            r.key
        );
        assert!(
            r.audience == Audience::Clients || r.route == Route::Local,
            "a node asks the controller itself, which says where it is: {}",
            r.key
        );
    }
    assert!(Api::find(links::INTERNAL_API_KEY).is_none(), "Kafka has an API of this key now");
}
