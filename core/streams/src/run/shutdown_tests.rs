//! Tests of shutdown during startup, against a cluster that accepts connections but never responds.

use super::{App, Config, State};
use crate::build::{Builder, Source};
use std::net::TcpListener;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_streams_engine::ops::Functions;

fn start(silent: &TcpListener, more: &[(&str, &str)]) -> Result<App> {
    let b = Builder::new();
    b.stream(Source::text("in")).to("out");
    let mut config = Config::new("program", silent.local_addr().expect("an address").to_string());
    config.client.extend(more.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())));
    App::start(&b.plan()?, Functions::default(), config)
}

/// It has read nothing, so that it has nothing to commit; but the call that it was in lasts a
/// minute, and did not hear of its end.
#[test]
fn stop_interrupts_startup() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let app = start(&silent, &[]).expect("it starts");
    let early = app.wait_running(Duration::ZERO).unwrap_err();
    assert_eq!(early.code, Code::TIMED_OUT);
    // "For ever" is a time like others.
    app.stop(Duration::MAX).expect("it had nothing to lose");
    app.wait_ended(Duration::MAX).expect("it ended");
    assert_eq!(app.state(), State::Stopped);
    assert_eq!(app.wait_running(Duration::MAX).unwrap_err().code, Code::STATE);
    for e in
        [app.commit(Duration::MAX).unwrap_err(), app.metrics(Duration::MAX).map(drop).unwrap_err()]
    {
        assert_eq!((e.code, e.message()), (Code::STATE, "the application is stopped"));
    }
}

#[test]
fn start_rejects_an_invalid_property() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    for (property, says) in [
        (("commit.interval", "5"), "commit.interval.ms"),
        (("fetch.min.bytes", "many"), "fetch.min.bytes"),
        (("processing.guarantee", "exactly_once"), "exactly_once_v2"),
    ] {
        let e = start(&silent, &[property]).err().expect("it is wrong");
        assert!(e.code == Code::INVALID_ARG && e.message().contains(says), "{e}");
    }
}
