//! The cluster's brokers as clients of one listener see them. As in Kafka, fenced brokers and
//! brokers without that listener are omitted. A standalone node reports only itself.
//!
//! Clients other than Wellhead's are always given a controller id. librdkafka's admin client asks
//! for the controller only twice, and then waits for its timeout.

use crate::node::Node;
use wellhead_base::Code;
use wellhead_net::connection::gateway::Gateway;
use wellhead_net::{Address, ClientSoftware, Endpoint, Peer};
use wellhead_state::image::{self, MetadataImage, Partition};

/// The registered name of an unnamed listener.
const DEFAULT_LISTENER: &str = "PLAINTEXT";

/// One broker, at the address that the client can use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokerInfo {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
    pub fenced: bool,
    /// Still listed for clients that need it; see `cluster::liveness`.
    pub recently_fenced: bool,
}

/// The brokers and the controller to report to one client.
#[derive(Debug)]
pub(super) struct BrokerView {
    /// Sorted by id.
    with_listener: Vec<BrokerInfo>,
    without_listener: Vec<i32>,
    /// Where to send admin requests. Wellhead's client gets -1 if there is no controller or this
    /// node is isolated, and then asks other nodes.
    pub controller: i32,
}

impl BrokerView {
    pub fn for_client(node: &Node, image: &MetadataImage, peer: &Peer) -> BrokerView {
        let me = node.node_id();
        let by_gateway =
            |id| Some((Gateway::address(peer.impersonation.get()?.gateway, id).to_string(), 0));

        // A member without metadata lists no brokers, so clients retry.
        let has_metadata = !node.member() || image.topics().len() > 0;
        if image.is_standalone() && has_metadata {
            let (host, port) = by_gateway(me).unwrap_or_else(|| node.endpoint(peer));
            let myself = BrokerInfo {
                id: me,
                host,
                port,
                rack: node.config.rack.clone(),
                fenced: false,
                recently_fenced: false,
            };
            return BrokerView {
                with_listener: vec![myself],
                without_listener: Vec::new(),
                controller: me,
            };
        }

        let listener = node.config.listeners.get(peer.listener).map(|l| &*l.text);
        let listener = listener
            .and_then(|text| text.split_once("://"))
            .map(|(name, _)| name.to_ascii_uppercase());
        let mut view =
            BrokerView { with_listener: Vec::new(), without_listener: Vec::new(), controller: -1 };
        let software = peer.software.get().copied();
        let left = node
            .cluster()
            .filter(|_| software == Some(ClientSoftware::Librdkafka))
            .map_or_default(|c| c.recently_fenced(image, peer.id));

        for broker in image.nodes() {
            let address = match &peer.local {
                _ if peer.impersonation.get().is_some() => by_gateway(broker.id),
                Endpoint::Embedded(name) if broker.id == me => {
                    Some((Address::Embedded(name.to_string()).to_string(), 0))
                }
                _ => endpoint(broker, listener.as_deref()),
            };
            match address.or_else(|| (broker.id == me).then(|| node.endpoint(peer))) {
                Some((host, port)) => view.with_listener.push(BrokerInfo {
                    id: broker.id,
                    host,
                    port,
                    rack: broker.rack.clone(),
                    fenced: broker.fenced,
                    recently_fenced: broker.fenced && left.contains(&broker.id),
                }),
                None => view.without_listener.push(broker.id),
            }
        }

        let leads = node.cluster().map_or(Some(me), |c| {
            c.controller().filter(|_| !c.is_isolated()).map(|address| address.node)
        });
        if leads.is_some() || software != Some(ClientSoftware::Wellhead) {
            let all = || view.with_listener.iter().map(|b| b.id).collect();
            let successors = node.cluster().map_or_default(|c| c.possible_successors(|_| all()));
            view.controller = view.first_active(leads.into_iter().chain(successors).chain([me]));
        }
        view
    }

    /// The first active broker in `best`, or else any. Kafka names a broker even without a
    /// controller, since all brokers forward requests. librdkafka relies on that: it retries once
    /// and then waits until it times out.
    fn first_active(&self, best: impl Iterator<Item = i32>) -> i32 {
        let mut all = best.chain(self.with_listener.iter().map(|b| b.id));
        all.find(|id| self.broker(*id).is_some()).unwrap_or(-1)
    }

    pub fn active(self) -> impl Iterator<Item = BrokerInfo> {
        self.with_listener.into_iter().filter(|b| !b.fenced)
    }
    pub fn active_or_recently_fenced(self) -> impl Iterator<Item = BrokerInfo> {
        self.with_listener.into_iter().filter(|b| !b.fenced || b.recently_fenced)
    }
    /// Includes fenced brokers.
    pub fn all(self) -> impl Iterator<Item = BrokerInfo> {
        self.with_listener.into_iter()
    }
    /// None unless the broker is active.
    pub fn broker(&self, id: i32) -> Option<&BrokerInfo> {
        let at = self.with_listener.binary_search_by_key(&id, |b| b.id).ok()?;
        Some(&self.with_listener[at]).filter(|b| !b.fenced)
    }

    /// The leader of a partition that the client can reach, or why there is none.
    pub fn leader(&self, p: &Partition) -> Result<i32, Code> {
        match self.broker(p.leader) {
            Some(b) => Ok(b.id),
            None if self.without_listener.contains(&p.leader) => Err(Code::LISTENER_NOT_FOUND),
            None => Err(Code::LEADER_NOT_AVAILABLE),
        }
    }
    /// Those of `replicas` that the client cannot reach.
    pub fn offline(&self, replicas: &[i32]) -> Vec<i32> {
        replicas.iter().copied().filter(|id| self.broker(*id).is_none()).collect()
    }
}

/// The address of a broker's listener, or of its default listener.
fn endpoint(broker: &image::Broker, listener: Option<&str>) -> Option<(String, i32)> {
    let named =
        |name: &str| broker.endpoints.iter().find(|e| e.listener.eq_ignore_ascii_case(name));
    let found = match listener {
        Some(name) => named(name),
        None => named(DEFAULT_LISTENER).or(broker.endpoints.first()),
    };
    found.map(|e| (e.host.clone(), i32::from(e.port)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{GroupDefaults, ImageSettings, Record};

    fn broker(id: i32, listeners: &[(&str, u16)], fenced: bool) -> Record {
        let endpoint = |(name, port): &(&str, u16)| image::Endpoint {
            listener: (*name).into(),
            host: format!("h{id}"),
            port: *port,
            protocol: 0,
        };
        Record::Broker(image::Broker {
            id,
            incarnation: TopicId([id as u8; 16]),
            epoch: i64::from(id),
            endpoints: listeners.iter().map(endpoint).collect(),
            features: Vec::new(),
            rack: Some(format!("r{id}")),
            fenced,
            stopping: false,
            directories: Vec::new(),
        })
    }

    /// The brokers and leaders that node 1 reports on each of its listeners.
    #[test]
    fn clients_see_their_own_listener_and_no_fenced_broker() {
        let dir = tempfile::tempdir().unwrap();
        let properties = [
            ("listeners", "INTERNAL://127.0.0.1:0,EXTERNAL://127.0.0.1:0"),
            ("listener.security.protocol.map", "INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT"),
        ];
        let open = crate::Broker::start(dir.path(), properties).unwrap();
        let node = open.node();

        let local = || Endpoint::Tcp("127.0.0.1:7".parse().unwrap());
        let by = |listener| Peer::new(1, local(), local(), listener);
        let embedded =
            Peer::new(1, Endpoint::Embedded("x".into()), Endpoint::Embedded("a b".into()), 0);

        let mut image = MetadataImage::new(ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        });

        let response = |image: &MetadataImage, peer: &Peer| {
            let view = BrokerView::for_client(node, image, peer);
            let partition = |leader| view.leader(&Partition { leader, ..Partition::default() });
            let leaders = [1, 2, 3, 4, -1].map(partition);
            (
                leaders,
                view.offline(&[1, 2, 3, 4]),
                view.active()
                    .map(|b| format!("{} {}:{}", b.id, b.host, b.port))
                    .collect::<Vec<_>>(),
            )
        };

        // Standalone: only this broker, at the address that the client connected to.
        let alone = response(&image, &by(0));
        assert_eq!((alone.0[0], alone.2), (Ok(1), vec!["1 127.0.0.1:7".to_owned()]));

        for r in [
            broker(1, &[("INTERNAL", 1), ("EXTERNAL", 2)], false),
            broker(2, &[("INTERNAL", 3), ("EXTERNAL", 4)], false),
            broker(3, &[("INTERNAL", 5)], false),
            broker(4, &[("INTERNAL", 6), ("EXTERNAL", 7)], true),
        ] {
            image.replay(&r).unwrap();
        }

        let (gone, deaf) = (Err(Code::LEADER_NOT_AVAILABLE), Err(Code::LISTENER_NOT_FOUND));
        let text = |list: &[&str]| list.iter().map(|s| (*s).to_owned()).collect::<Vec<_>>();
        assert_eq!(
            response(&image, &by(0)),
            ([Ok(1), Ok(2), Ok(3), gone, gone], vec![4], text(&["1 h1:1", "2 h2:3", "3 h3:5"]))
        );
        assert_eq!(
            response(&image, &by(1)),
            ([Ok(1), Ok(2), deaf, gone, gone], vec![3, 4], text(&["1 h1:2", "2 h2:4"]))
        );
        assert_eq!(response(&image, &embedded).2[0], "1 embedded:a b:0");
        assert_eq!(BrokerView::for_client(node, &image, &by(0)).all().count(), 4);

        let external = BrokerView::for_client(node, &image, &by(1));
        let controller = |best: &[i32]| external.first_active(best.iter().copied());
        assert_eq!([controller(&[2, 1]), controller(&[3, 4, 2]), controller(&[4])], [2, 2, 1]);
    }
}
