//! How a client reaches its brokers: one connection for each address and class of requests, when an
//! address is tried again, who is told of those that cannot be reached.
//!
//! Invariants:
//! - An address that could not be reached is tried again only after its pause, whoever asks and
//!   whatever for.
//! - Nobody waits for an address that its broker has left, nor for the pause of one that somebody
//!   else has reached meanwhile or that the cluster names again.

use super::turns::Turns;
use super::{Class, Cluster, Link, NO_BOOTSTRAP, Target, transport_code};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::{Code, Error, Result};
use wellhead_net::{Address, NetError};

/// While no broker can be reached at all, each address is tried this often at least, whatever
/// reconnect.backoff.max.ms allows: a cluster that is back is found within a second, also where it
/// came back at another of its addresses.
const OUTAGE_PAUSE_MAX_MS: u64 = 1000;

/// A broker that says nothing for so long beyond what it was asked to wait may have been replaced,
/// and cannot say so: it is stopped, or its cable is cut. Others are asked then; it is waited for
/// as before.
pub(crate) const SILENCE: Duration = Duration::from_secs(1);

/// The connection of one broker and class. The lock is asynchronous because connecting happens
/// under it, so that those who ask meanwhile wait for the one attempt.
#[derive(Default)]
struct Slot(tokio::sync::Mutex<Option<Arc<Link>>>);

impl Slot {
    /// Whether its connection stands; one that is being made does not yet.
    fn stands(&self) -> bool {
        self.0.try_lock().is_ok_and(|link| link.as_ref().is_some_and(|l| !l.conn.is_closed()))
    }
}

/// An address that could not be reached.
struct Pause {
    failures: u32,
    since_ms: i64,
    until_ms: i64,
    why: NetError,
}

#[derive(Default)]
pub(super) struct Reach {
    slots: Mutex<HashMap<(Address, Class), Arc<Slot>>>,
    pauses: Mutex<HashMap<Address, Pause>>,
    /// Counts connections that were made, for those who wait out a pause.
    made: watch::Sender<u64>,
    turns: Mutex<Turns>,
    troubles: Troubles,
}

/// Who is told of brokers that cannot be reached. Each is told once, until it was reached again;
/// and once that none can be.
#[derive(Default)]
struct Troubles {
    listener: OnceLock<Listener>,
    told: Mutex<Told>,
}
type Listener = Box<dyn Fn(Error) + Send + Sync>;
#[derive(Default)]
struct Told {
    addresses: HashSet<Address>,
    all: bool,
}

impl Reach {
    pub fn close(&self) {
        let slots = std::mem::take(&mut *self.slots.lock());
        for slot in slots.into_values() {
            if let Ok(link) = slot.0.try_lock()
                && let Some(link) = &*link
            {
                link.conn.close();
            }
        }
    }
    /// The addresses with a connection.
    pub fn standing(&self) -> HashSet<Address> {
        self.slots
            .lock()
            .iter()
            .filter(|(_, slot)| slot.stands())
            .map(|(key, _)| key.0.clone())
            .collect()
    }

    pub fn answers(&self, address: &Address) {
        self.turns.lock().answers(address);
    }

    fn reached(&self, address: &Address) {
        // After an outage the others are tried at once as well: what their pauses were made from is
        // over.
        let mut pauses = self.pauses.lock();
        if pauses.remove(address).is_some() {
            pauses.clear();
        }
        drop(pauses);
        self.made.send_modify(|n| *n += 1);
        let mut told = self.troubles.told.lock();
        told.all = false;
        told.addresses.remove(address);
    }
    /// The cluster names these, and did not before: who was away is back.
    pub fn named(&self, addresses: &[Address]) {
        let mut pauses = self.pauses.lock();
        let before = pauses.len();
        addresses.iter().for_each(|a| drop(pauses.remove(a)));
        let fewer = pauses.len() < before;
        drop(pauses);
        if fewer {
            self.made.send_modify(|n| *n += 1);
        }
    }
    fn failed(
        &self,
        address: &Address,
        why: &NetError,
        now_ms: i64,
        after: impl FnOnce(u32) -> u64,
    ) {
        let mut pauses = self.pauses.lock();
        let failures = pauses.get(address).map_or(0, |p| p.failures) + 1;
        let until_ms = now_ms + after(failures) as i64;
        let pause = Pause { failures, since_ms: now_ms, until_ms, why: why.clone() };
        pauses.insert(address.clone(), pause);
    }
    /// How many milliseconds the address is left alone from now on, and why. An outage also
    /// shortens a pause that began before it.
    fn pause(&self, address: &Address, now_ms: i64) -> Option<(u64, NetError)> {
        let (since_ms, mut until_ms, why) =
            self.pauses.lock().get(address).map(|p| (p.since_ms, p.until_ms, p.why.clone()))?;
        if self.standing().is_empty() {
            until_ms = until_ms.min(since_ms + OUTAGE_PAUSE_MAX_MS as i64);
        }
        let left = u64::try_from(until_ms - now_ms).ok().filter(|ms| *ms > 0)?;
        Some((left, why))
    }
}

impl Cluster {
    /// Tells `listener`, from a task of the runtime, of each broker that cannot be reached
    /// (TRANSPORT, RESOLVE) and that none can be (ALL_BROKERS_DOWN). It must not block. The first
    /// one stays.
    pub fn on_trouble(&self, listener: impl Fn(Error) + Send + Sync + 'static) {
        let _ = self.reach.troubles.listener.set(Box::new(listener));
    }
    fn tell(&self, news: impl FnOnce(&mut Told) -> bool, error: impl FnOnce() -> Error) {
        let Some(listener) = self.reach.troubles.listener.get().filter(|_| !self.is_closed())
        else {
            return;
        };
        let news = news(&mut self.reach.troubles.told.lock());
        if news {
            listener(error());
        }
    }
    /// Sees to it that whoever listens for troubles hears of them although nothing is asked: a
    /// broker is asked for at the beginning, and whenever a connection has ended, until one
    /// answers.
    pub fn probe(self: &Arc<Self>) {
        let cluster = self.clone();
        self.spawn(async move {
            let mut closed = cluster.closed.subscribe();
            tokio::select! {
                _ = closed.wait_for(|c| *c) => {}
                () = cluster.keep_asking() => {}
            }
        });
    }
    async fn keep_asking(&self) {
        loop {
            let mut failures = 0;
            while self.metadata_once(Some(&[]), false, self.cfg.request_timeout).await.is_err() {
                failures += 1;
                tokio::time::sleep(Duration::from_millis(
                    self.cfg.reconnect_backoff.after(failures),
                ))
                .await;
            }
            match self.link(Target::Any, Class::Control).await {
                Ok(link) => {
                    let ended = link.conn.ended();
                    drop(link);
                    ended.await;
                }
                Err(e) => tracing::debug!(error = %e, "gone again"),
            }
            tokio::time::sleep(Duration::from_millis(self.cfg.reconnect_backoff.after(1))).await;
        }
    }

    /// Ends when no broker could be reached for `long`: who only wants to say goodbye need not wait
    /// for one.
    pub async fn outage(&self, long: Duration) {
        const LOOK: Duration = Duration::from_millis(50);
        let mut missing = Duration::ZERO;
        while missing < long {
            tokio::time::sleep(LOOK).await;
            missing =
                if self.reach.standing().is_empty() { missing + LOOK } else { Duration::ZERO };
        }
    }

    /// Others are asked before this broker, for a while.
    fn put_behind(&self, address: &Address) {
        if self.reach.turns.lock().keeps_silent(address, self.now_ms()) {
            tracing::debug!(
                broker = %address,
                "no answer for {} ms: others are asked first",
                SILENCE.as_millis()
            );
        }
    }

    /// This broker leaves a question open for longer than a `SILENCE`.
    pub fn keeps_silent(&self, node: i32) {
        if let Some(address) = self.with_cache(|c| c.address(node)) {
            self.put_behind(&address);
        }
    }

    /// After a `SILENCE`: a connection to a broker that is none of `asked`, which kept it. None
    /// where there is no other.
    pub async fn link_beside(&self, asked: &[Address]) -> Option<Arc<Link>> {
        tokio::time::sleep(SILENCE).await;
        asked.iter().for_each(|a| self.put_behind(a));
        self.any_link(Class::Control, asked).await.ok()
    }

    /// What `ask` gets first from the next few of these brokers, all asked at once. One whose pause
    /// is not over is left out.
    pub(super) async fn first_among<T, F: Future<Output = Option<T>>>(
        &self,
        brokers: Vec<Address>,
        ask: impl Fn(Arc<Link>) -> F,
    ) -> Option<T> {
        const AT_ONCE_MAX: usize = 4;
        let next = self.reach.turns.lock().next(brokers, &[], self.now_ms());
        let one = async |a| ask(self.link_to(a, Class::Control, false).await.ok()?).await;
        let mut waits: Vec<_> = next.iter().take(AT_ONCE_MAX).map(|a| Box::pin(one(a))).collect();
        while !waits.is_empty() {
            match first_of(&mut waits).await {
                (_, Some(found)) => return Some(found),
                (i, None) => drop(waits.swap_remove(i)),
            }
        }
        None
    }

    /// The connection of a broker, made if need be. An attempt that is not due yet is waited for
    /// when `patient`, else it is the error of the last attempt.
    async fn link_to(
        &self,
        address: &Address,
        class: Class,
        patient: bool,
    ) -> Result<Arc<Link>, (Address, NetError)> {
        let fail = |e: NetError| Err((address.clone(), e));
        if self.is_closed() {
            return fail(NetError::Closed);
        }
        let slot = self.reach.slots.lock().entry((address.clone(), class)).or_default().clone();
        let mut stands = slot.0.lock().await;
        if let Some(link) = stands.as_ref().filter(|l| !l.conn.is_closed()) {
            match link.stay_known(self).await {
                Ok(()) => return Ok(link.clone()),
                Err(e) => {
                    tracing::debug!(
                        broker = %address,
                        ?class,
                        error = %e,
                        "logs in on another connection"
                    );
                }
            }
        }
        // One that stood and broke is tried once again at once: a connection that was made has left
        // no pause.
        *stands = None;
        let mut made = self.reach.made.subscribe();
        while let Some((left, why)) = self.reach.pause(address, self.now_ms()) {
            if !patient {
                return fail(why);
            }
            // An outage may begin meanwhile.
            let step = Duration::from_millis(left.min(OUTAGE_PAUSE_MAX_MS));
            tokio::select! {
                () = tokio::time::sleep(step) => {}
                _ = made.changed() => {}
            }
        }
        match Link::connect(address, self).await {
            Ok(link) => {
                let link = Arc::new(link);
                *stands = Some(link.clone());
                self.reach.reached(address);
                tracing::debug!(broker = %address, ?class, "connected");
                Ok(link)
            }
            Err(e) => {
                self.reach.failed(address, &e, self.now_ms(), |failures| {
                    self.cfg.reconnect_backoff.after(failures)
                });
                tracing::debug!(broker = %address, error = %e, "cannot connect");
                self.tell(
                    |t| t.addresses.insert(address.clone()),
                    || Error::new(transport_code(&e), format!("{address}: {e}")),
                );
                fail(e)
            }
        }
    }

    /// The connection of node `n`; None when no metadata names it. One that moves to another
    /// address meanwhile is followed.
    async fn link_to_node(
        &self,
        n: i32,
        class: Class,
    ) -> Option<Result<Arc<Link>, (Address, NetError)>> {
        let mut news = self.watch();
        loop {
            let address = self.with_cache(|c| c.address(n))?;
            let moved = async {
                while self.with_cache(|c| c.address(n)).as_ref() == Some(&address) {
                    if news.changed().await.is_err() {
                        std::future::pending::<()>().await;
                    }
                }
            };
            tokio::select! {
                biased;
                link = self.link_to(&address, class, true) => return Some(link),
                () = moved => {}
            }
        }
    }

    /// A connection to who is to answer.
    pub async fn link(&self, target: Target, class: Class) -> Result<Arc<Link>> {
        let said =
            |(a, e): (Address, NetError)| Error::new(transport_code(&e), format!("{a}: {e}"));
        let node = match target {
            Target::Any => None,
            Target::Node(n) => Some(n),
            Target::Controller => Some(self.with_cache(|c| c.controller)).filter(|&n| n >= 0),
        };
        if let Some(n) = node {
            if let Some(link) = self.link_to_node(n, class).await {
                return link.map_err(said);
            }
            if target != Target::Controller {
                return Err(Error::new(
                    Code::UNKNOWN_BROKER,
                    format!("broker {n} is not in the cluster's metadata"),
                ));
            }
        }
        match self.any_link(class, &[]).await {
            Ok(link) => Ok(link),
            Err(Some(e)) => {
                let e = said(e);
                self.tell(
                    |t| !std::mem::replace(&mut t.all, true),
                    || {
                        Error::new(
                            Code::ALL_BROKERS_DOWN,
                            format!("no broker can be reached: {}", e.message()),
                        )
                    },
                );
                Err(e)
            }
            Err(None) => Err(Error::new(Code::INVALID_ARG, NO_BOOTSTRAP)),
        }
    }

    /// The first broker that answers and is none of `but`. The next one is tried when one fails,
    /// and also when it only takes long: an address that swallows packets must not hold up the
    /// others.
    async fn any_link(
        &self,
        class: Class,
        but: &[Address],
    ) -> Result<Arc<Link>, Option<(Address, NetError)>> {
        const HEAD_START: Duration = Duration::from_millis(300);
        let known = self.with_cache(|c| c.addresses());
        let mut candidates =
            self.reach.turns.lock().next(known, &self.cfg.bootstrap, self.now_ms());
        candidates.retain(|a| !but.contains(a));
        let mut left = candidates.iter();
        let (mut tries, mut last) = (Vec::new(), None);
        loop {
            if tries.is_empty() {
                let Some(a) = left.next() else { return Err(last) };
                tries.push(Box::pin(self.link_to(a, class, false)));
            }
            tokio::select! {
                (i, outcome) = first_of(&mut tries) => match outcome {
                    Ok(link) => return Ok(link),
                    Err(e) => {
                        last = Some(e);
                        drop(tries.swap_remove(i));
                    }
                },
                () = tokio::time::sleep(HEAD_START), if left.len() > 0 => {
                    if let Some(a) = left.next() {
                        tries.push(Box::pin(self.link_to(a, class, false)));
                    }
                }
            }
        }
    }
}

/// The first of these to end, and its place among them.
pub(super) async fn first_of<F: Future>(all: &mut [Pin<Box<F>>]) -> (usize, F::Output) {
    poll_fn(|cx| {
        let done = all.iter_mut().enumerate().find_map(|(i, f)| match f.as_mut().poll(cx) {
            Poll::Ready(r) => Some((i, r)),
            Poll::Pending => None,
        });
        done.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FakeBroker, unique_name};
    use super::*;
    use crate::config::Config;
    use crate::types::BrokerMetadata;

    const HOUR_MS: u64 = 3_600_000;

    fn address(name: &str) -> Address {
        Address::Embedded(name.into())
    }

    #[test]
    fn in_an_outage_addresses_are_tried_every_second_and_all_anew_when_one_is_back() {
        let reach = Reach::default();
        let (a, b) = (address("a"), address("b"));
        for failures in 1..=3 {
            reach.failed(&a, &NetError::Timeout, 0, |n| u64::from(n) * HOUR_MS);
            assert_eq!(reach.pauses.lock()[&a].failures, failures);
        }
        reach.failed(&b, &NetError::Timeout, 0, |_| 5);
        assert_eq!(reach.pause(&a, 0).map(|p| p.0), Some(OUTAGE_PAUSE_MAX_MS));
        assert_eq!(reach.pause(&b, 0).map(|p| p.0), Some(5));
        assert!(reach.pause(&a, OUTAGE_PAUSE_MAX_MS as i64).is_none());
        reach.reached(&b);
        assert!(reach.pause(&a, 0).is_none() && reach.pause(&b, 0).is_none());
    }

    /// A node that was killed and came back leads again, and its clients went on waiting.
    #[test]
    fn an_address_that_the_cluster_names_again_is_tried_at_once() {
        let reach = Reach::default();
        let (a, b) = (address("a"), address("b"));
        for gone in [&a, &b] {
            reach.failed(gone, &NetError::Timeout, 0, |_| 500);
        }
        let made = reach.made.subscribe();
        reach.named(&[address("c")]);
        assert!(!made.has_changed().unwrap());
        reach.named(std::slice::from_ref(&a));
        assert!(
            made.has_changed().unwrap()
                && reach.pause(&a, 0).is_none()
                && reach.pause(&b, 0).is_some()
        );
    }

    #[test]
    fn an_outage_shortens_a_pause_that_began_before_it() {
        let (reach, a) = (Reach::default(), Address::Tcp { host: "a".into(), port: 1 });
        let long = Pause { failures: 1, since_ms: 0, until_ms: 60_000, why: NetError::Closed };
        reach.pauses.lock().insert(a.clone(), long);
        assert_eq!(reach.pause(&a, 0).map(|p| p.0), Some(OUTAGE_PAUSE_MAX_MS));
        assert!(reach.pause(&a, OUTAGE_PAUSE_MAX_MS as i64).is_none());
    }

    /// Its first address was waited for although metadata had named the new one.
    #[test]
    fn a_broker_that_moves_is_followed() {
        let (here, there) = (
            FakeBroker::start("here", 1, Arc::new(|_, _| None)),
            FakeBroker::start("there", 1, Arc::new(|_, _| None)),
        );
        let bootstrap = here.address();
        let hour = HOUR_MS.to_string();
        let pairs = [
            ("bootstrap.servers", bootstrap.as_str()),
            ("reconnect.backoff.ms", &hour),
            ("reconnect.backoff.max.ms", &hour),
        ];
        let c = Cluster::new(Config::read(pairs).unwrap().cluster().unwrap()).unwrap();
        let from = Address::Tcp { host: "outside".into(), port: 1 };
        let told = move |c: &Cluster, at: &str| {
            let version = {
                let mut cache = c.cache.lock();
                cache.learn_brokers(
                    &from,
                    &[BrokerMetadata { id: 7, host: at.into(), port: 0, rack: None }],
                    7,
                    None,
                );
                cache.version
            };
            c.changed.send_replace(version);
        };
        let d = c.clone();
        let link = c.block_on(Duration::from_secs(60), async move {
            d.link(Target::Any, Class::Control).await?;
            told(&d, &format!("embedded:{}", unique_name("nowhere")));
            assert!(d.link(Target::Node(7), Class::Produce).await.is_err());
            let e = d.clone();
            let waits = tokio::spawn(async move { e.link(Target::Node(7), Class::Produce).await });
            tokio::task::yield_now().await;
            told(&d, &there.address());
            waits.await.unwrap().map(|link| (link.address.to_string(), there.address()))
        });
        let (reached, there) = link.unwrap();
        assert_eq!(reached, there);
    }
}
