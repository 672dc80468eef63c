"""The crates as a program outside the checkout takes them."""

import re
import tarfile
from pathlib import Path

import pytest
from stranger import REPO, at_home, commit, one, run, serving

#: The most crates that a program compiles with these features of the facade; the README has the
#: same numbers. Who adds a crate to the clients has a reason.
CRATES = {
    "": 84,  # with serde_json for CloudEvents, and two versions of digest for the sake of crc-fast
    "broker": 125,  # with two versions of parking_lot, since prometheus-client has the earlier one
    # With ring, which encrypts the lookups between processes, and fancy-regex for SQL's patterns.
    "streams": 161,
    "broker,streams": 184,
    "broker,streams,tls": 247,
    "broker,sql": 313,
}


def published() -> list[str]:
    """What `cargo package` is asked for: every crate below core/."""
    manifests = [m.read_text() for m in (REPO / "core").glob("*/Cargo.toml")]
    names = [re.findall(r'^name = "(wellhead.*)"', text, re.M)[0] for text in manifests]
    assert "wellhead" in names and len(names) > 10
    return [word for name in names for word in ("-p", name)]


@pytest.mark.sources
@pytest.mark.parametrize("features", CRATES)
def test_a_program_compiles_what_it_needs(features: str) -> None:
    tree = run(
        ["cargo", "tree", "--offline", "--locked", "-p", "wellhead", "--no-default-features"]
        + ["--features", features, "-e", "normal,build", "--prefix", "none"],
        cwd=REPO,
        env={"CARGO_RESOLVER_FEATURE_UNIFICATION": "selected"},
    )
    crates = {" ".join(line.split()[:2]) for line in tree.splitlines() if line}
    assert len(crates) <= CRATES[features], sorted(crates)


@pytest.mark.sources
def test_every_crate_can_be_packaged(tmp_path: Path) -> None:
    """With all that it names. `test_every_package_compiles` builds them."""
    options: list[str | Path] = [
        "--offline",
        "--no-verify",
        "--allow-dirty",
        "--target-dir",
        tmp_path,
    ]
    run(["cargo", "package", *options, *published()], cwd=REPO)
    crates = list((tmp_path / "package").glob("*.crate"))
    assert len(crates) == len(published()) / 2
    for crate in crates:
        with tarfile.open(crate) as files:
            text = files.extractfile(f"{crate.stem}/LICENSE")
            assert text and text.read() == (REPO / "LICENSE").read_bytes()


@pytest.mark.compiles
def test_every_package_compiles() -> None:
    run(["cargo", "package", "--allow-dirty", *published()], cwd=REPO, seconds=7200)


@pytest.mark.compiles
def test_a_program_names_a_git_address(tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    run(["git", "clone", "-q", REPO, clone])
    with tarfile.open(one("*.tar.gz")) as tar:
        tar.extractall(tmp_path / "sdk", filter="data")
    (sdk,) = (tmp_path / "sdk").iterdir()
    program = tmp_path / "hello"
    (program / "src").mkdir(parents=True)
    (program / "Cargo.toml").write_text(
        '[package]\nname = "hello"\nedition = "2024"\n\n[dependencies]\n'
        f'wellhead = {{ git = "{clone.as_uri()}", default-features = false }}\n'
    )
    with serving([sdk / "bin" / "wellhead"], tmp_path / "data") as address:
        text = at_home(REPO / "examples/hello/rust/main.rs", address)
        (program / "src" / "main.rs").write_text(text)
        env = {"CARGO_TARGET_DIR": tmp_path / "target"}
        assert run(["cargo", "run", "-q"], cwd=program, env=env, seconds=7200) == "Hello Kafka!\n"
    main = 'fn main() { print!("{}", wellhead::COMMIT) }'
    (program / "src" / "main.rs").write_text(main)
    assert run(["cargo", "run", "-q"], cwd=program, env=env) == commit()
