//! Topics whose schemas a registry has, from the command line: a file goes in as Avro, and comes
//! back as JSON and by SQL without a schema.

use std::process::{Command, Stdio};
use wellhead::Broker;

const BIN: &str = env!("CARGO_BIN_EXE_wellhead");

struct Desk {
    broker: Broker,
    dir: tempfile::TempDir,
}
impl Desk {
    fn new() -> Desk {
        let dir = tempfile::tempdir().expect("a directory");
        let free = ["listeners", "registry.listeners"]
            .map(|name| (name.to_owned(), "127.0.0.1:0".to_owned()));
        let broker = Broker::open(&dir.path().join("data"), &free).expect("a broker");
        Desk { broker, dir }
    }
    fn run(&self, registry: Option<&str>, args: &[&str]) -> (i32, String, String) {
        let mut c = Command::new(BIN);
        c.args(args)
            .env("WELLHEAD_BOOTSTRAP", self.broker.bootstrap_servers())
            .current_dir(self.dir.path())
            .stdin(Stdio::null());
        match registry {
            Some(url) => c.env("WELLHEAD_REGISTRY", url),
            None => c.env_remove("WELLHEAD_REGISTRY"),
        };
        let o = c.output().expect("it ends");
        let text = |b: &[u8]| String::from_utf8_lossy(b).into_owned();
        (o.status.code().unwrap_or(-1), text(&o.stdout), text(&o.stderr))
    }
}

#[test]
fn a_file_goes_in_as_avro_and_comes_back() {
    let desk = Desk::new();
    let url = desk.broker.registry_url().expect("a registry");
    let ok = |registry: Option<&str>, args: &[&str]| {
        let (code, out, output) = desk.run(registry, args);
        assert_eq!(code, 0, "{args:?}\n{out}\n{output}");
        out
    };
    std::fs::write(desk.dir.path().join("sales.csv"), "id,city,price\n1,Oslo,2.5\n2,Rome,\n")
        .expect("a file");
    let (code, _, output) = desk.run(None, &["load", "sales.csv", "--format", "avro"]);
    assert!(code != 0 && output.contains("--registry"), "{output}");
    let create =
        ok(None, &["load", "sales.csv", "--format", "avro", "--registry", &url, "-p", "1"]);

    let rows = [
        "{\"id\":1,\"city\":\"Oslo\",\"price\":2.5}",
        "{\"id\":2,\"city\":\"Rome\",\"price\":null}",
    ];
    assert_eq!(ok(None, &["consume", "sales", "-e", "-r", &url]).lines().collect::<Vec<_>>(), rows);
    let whole = ok(Some(&url), &["--json", "consume", "sales", "-e", "-c", "1"]);
    assert!(whole.contains("\"value\":{\"city\":\"Oslo\""), "{whole}");
    assert!(!ok(None, &["consume", "sales", "-e"]).contains('{'), "without a registry it is bytes");

    let text = "CREATE TEMPORARY STREAM sales WITH (format = 'avro');
        SELECT city, price FROM sales ORDER BY id";
    let answer = ["{\"city\":\"Oslo\",\"price\":2.5}", "{\"city\":\"Rome\",\"price\":null}"];
    assert_eq!(ok(Some(&url), &["shell", "-c", text]).lines().collect::<Vec<_>>(), answer);
    let (code, _, output) = desk.run(None, &["shell", "-c", text]);
    assert!(code != 0 && output.contains("registry = "), "{output}");
    let declared = format!("{create} SELECT city, price FROM sales ORDER BY id");
    assert_eq!(ok(None, &["shell", "-c", &declared]).lines().collect::<Vec<_>>(), answer);

    // A broker that the session opens itself has its registry with it.
    let Desk { broker, dir } = desk;
    broker.close().expect("closed");
    let mut c = Command::new(BIN);
    c.arg("shell")
        .arg(dir.path().join("data"))
        .args(["-c", text])
        .env_remove("WELLHEAD_REGISTRY")
        .stdin(Stdio::null());
    let o = c.output().expect("it ends");
    assert_eq!(
        String::from_utf8_lossy(&o.stdout).lines().collect::<Vec<_>>(),
        answer,
        "{}",
        String::from_utf8_lossy(&o.stderr)
    );
}
