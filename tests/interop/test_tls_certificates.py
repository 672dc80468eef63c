"""Certificates, keys and CRLs made by OpenSSL: each works, or is rejected with a remedy."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from conftest import WELLHEAD, Server, need

CURVE = "ec -pkeyopt ec_paramgen_curve:"
CA = "basicConstraints=critical,CA:TRUE"
SAN = "subjectAltName=DNS:localhost"
Spec = dict[str, str]


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def openssl(line: str) -> str:
    done = subprocess.run([need("openssl"), *line.split()], capture_output=True, text=True)
    assert done.returncode == 0, done
    return done.stdout


def issue(name: str, by: str, ext: str, key: str = CURVE + "P-256", args: str = "") -> None:
    """Without extensions, OpenSSL before 3.2 makes a version 1 certificate."""
    openssl(f"req -newkey {key} -nodes -keyout {name}.key -out csr -subj /CN={name}")
    Path("ext").write_text(ext.replace(" ", "\n"))
    signer = f"-CA {by}.crt -CAkey {by}.key -CAcreateserial" if by else f"-signkey {name}.key"
    openssl(f"x509 -req -in csr {signer} -out {name}.crt {args} {'-extfile ext' if ext else ''}")


def chain(root: Spec, middle: Spec | None, leaf: Spec) -> None:
    """Writes root.crt, and node.pem with a key and chain for localhost."""
    issue("root", "", **{"ext": CA, **root})
    if middle is not None:
        issue("middle", "root", **{"ext": CA, **middle})
    issue("localhost", "root" if middle is None else "middle", **{"ext": SAN, **leaf})
    parts = ["localhost.key", "localhost.crt", *([] if middle is None else ["middle.crt"])]
    Path("node.pem").write_text("".join(Path(part).read_text() for part in parts))


@contextmanager
def serving(*properties: str) -> Iterator[Server]:
    usual = ["ssl.keystore.location=node.pem", "advertised.listeners=SSL://localhost:0"]
    node = Server(Path("data").absolute(), ["--tls", *(f"-c{p}" for p in [*usual, *properties])])
    try:
        yield node
    finally:
        node.stop()


def expect(node: Server, error: str | None, *properties: str) -> None:
    settings = ["security.protocol=SSL", "ssl.ca.location=root.crt", *properties]
    command = [WELLHEAD, "topic", "list", "-b", f"localhost:{node.port}"]
    command += ["--timeout", "5" if error else "30", *(f"-X{p}" for p in settings)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode == 0) == (error is None) and (error or "") in done.stderr, done


V1 = {"ext": ""}
CONSTRAINED = {"ext": f"{CA} nameConstraints=critical,permitted;DNS:example.com"}
ACCEPTED = {
    "version 1 under an intermediate": ({}, {}, V1),
    "version 1 root": (V1, None, {}),
    "CA:TRUE": ({}, {}, {"ext": f"{CA} {SAN}"}),
    "CN beside an IP address": ({}, None, {"ext": "subjectAltName=IP:192.0.2.1"}),
}
REJECTED = {
    "ECDSA with SHA-512": ({"key": CURVE + "P-384"}, None, {"args": "-sha512"}),
    "P-521": ({"key": CURVE + "P-521"}, None, {}),
    "RSA-PSS": ({"key": "rsa-pss"}, None, {}),
    "SHA-1": ({"key": "rsa:2048"}, None, {**V1, "args": "-sha1"}),
    "is not a CA": ({"ext": "basicConstraints=CA:FALSE"}, None, V1),
    "CA:TRUE and keyUsage": ({"ext": "basicConstraints=CA:FALSE"}, None, {}),
    "not signed by a trusted CA": ({}, {"ext": "basicConstraints=CA:FALSE"}, {"ext": CA}),
    "has expired": ({}, {"args": "-days -1"}, V1),
    "path len": ({"ext": f"{CA},pathlen:0"}, {}, {"ext": CA}),
    "name constraints": (CONSTRAINED, None, {"ext": CA}),
    "name constraint violation": (CONSTRAINED, None, {}),
    "other names": (CONSTRAINED, None, {"ext": "basicConstraints=CA:FALSE"}),
    "serverAuth": ({}, {"ext": f"{CA} extendedKeyUsage=clientAuth"}, V1),
    "critical extension": ({}, {"ext": f"{CA} 1.2.3.4=critical,ASN1:NULL"}, V1),
}
IDENTITY = "ssl.certificate.location=node.pem"
MUTUAL = ["ssl.client.auth=required", "ssl.truststore.location=root.crt"]


@pytest.mark.parametrize("case", ACCEPTED)
def test_both_sides_accept(case: str) -> None:
    chain(*ACCEPTED[case])
    with serving(*MUTUAL) as node:
        expect(node, None, IDENTITY, "ssl.cipher.suites=HIGH:!aNULL")


@pytest.mark.parametrize("error", REJECTED)
def test_a_rejection_names_its_cause_and_pinning_helps(error: str) -> None:
    chain(*REJECTED[error])
    with serving() as node:
        expect(node, error)
        expect(node, None, "ssl.ca.location=localhost.crt")


def test_a_pinned_client_cannot_issue_certificates() -> None:
    chain({}, None, {})
    issue("admin", "localhost", SAN)
    with serving("ssl.client.auth=required", "ssl.truststore.location=localhost.crt") as node:
        expect(node, None, IDENTITY)
        issued = ["ssl.certificate.location=admin.crt", "ssl.key.location=admin.key"]
        expect(node, "this client's certificate", *issued)


@pytest.mark.parametrize("key,name", [(CURVE + "P-521", "P-521"), ("rsa-pss", "RSA-PSS")])
def test_an_unsupported_key_is_named(key: str, name: str) -> None:
    chain({}, None, {"key": key})
    error = Server.refused(Path("data"), ["--tls", "-cssl.keystore.location=node.pem"])
    assert name in error and "openssl req" in error


def test_pbe_sha1_3des_keys_and_trusted_certificates() -> None:
    chain({}, None, {})
    key = openssl("pkcs8 -topk8 -v1 PBE-SHA1-3DES -in localhost.key -passout pass:secret")
    Path("node.pem").write_text(key + Path("localhost.crt").read_text())
    with serving("ssl.key.password=secret") as node:
        expect(node, "ssl.key.password is wrong", IDENTITY, "ssl.key.password=other")
        for settings, error in [
            ("-trustout", None),
            ("-addtrust serverAuth -addreject emailProtection -setalias root", None),
            ("-addreject serverAuth", "trusted for TLS"),
            ("-addtrust emailProtection", "trusted for TLS"),
        ]:
            openssl(f"x509 -in root.crt {settings} -out trusted.pem")
            expect(node, error, "ssl.ca.location=trusted.pem")


@pytest.mark.parametrize(
    "leaf,issuer,revoked,numbering,trusted",
    [
        (V1, "middle", "localhost", "crlnumber=number", "root"),
        ({}, "root", "middle", "", "root"),
        ({}, "middle", "localhost", "", "localhost"),
    ],
)
def test_revocation(leaf: Spec, issuer: str, revoked: str, numbering: str, trusted: str) -> None:
    """A CRL without a number has version 1."""
    chain({}, {}, leaf)
    Path("index").touch()
    Path("number").write_text("01\n")
    Path("ca.cnf").write_text(f"[ca]\ndefault_ca=x\n[x]\ndatabase=index\n{numbering}\n")
    ca = f"ca -config ca.cnf -md sha256 -cert {issuer}.crt -keyfile {issuer}.key"
    openssl(f"{ca} -gencrl -crldays 5 -out before.crl")
    openssl(f"{ca} -revoke {revoked}.crt")
    openssl(f"{ca} -gencrl -crldays 5 -out after.crl")
    with serving() as node:
        for crl, error in [("before.crl", None), ("after.crl", "revoked"), ("csr", "not a CRL")]:
            expect(node, error, f"ssl.crl.location={crl}", f"ssl.ca.location={trusted}.crt")


def test_the_node_warns_if_its_certificate_lacks_the_advertised_host() -> None:
    chain({}, None, {})
    with serving() as node:
        assert "does not cover" not in node.log_path.read_text()
    with serving("advertised.listeners=SSL://127.0.0.1:0") as node:
        assert "does not cover the advertised address 127.0.0.1" in node.log_path.read_text()
        command = [WELLHEAD, "produce", "orders", "-b", f"localhost:{node.port}", "--timeout", "8"]
        command += ["-Xsecurity.protocol=SSL", "-Xssl.ca.location=root.crt"]
        done = subprocess.run(command, input="x\n", capture_output=True, text=True, timeout=60)
        assert "advertised.listeners" in done.stderr, done
