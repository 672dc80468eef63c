"""A directory remembers its S3 bucket, but not the keys."""

from contextlib import closing

import pytest
from conftest import until
from sink_targets import PASSWORD, USER, Minio

import wellhead


@pytest.mark.parametrize("credentials", ["static", "file"])
def test_a_notebook_that_opens_first_uses_the_services_bucket(tmp_path, credentials, caplog):
    data = tmp_path / "data"

    def produce():
        with wellhead.Producer({"bootstrap.servers": f"embedded://{data}"}) as producer:
            producer.produce("t", "v")
            assert producer.flush(60) == 0

    def chunks():
        return minio.request("GET", "/lake", "list-type=2").count(b"/0/data/")

    with closing(Minio(tmp_path / "minio")) as minio:
        keys = minio.keys()
        if credentials == "file":
            file = tmp_path / "keys"
            file.write_text(
                f"[default]\naws_access_key_id={USER}\naws_secret_access_key={PASSWORD}\n"
            )
            del keys["access.key.id"], keys["secret.access.key"]
            keys |= {"credentials": "file", "credentials.file": str(file)}
        service = {f"wellhead.connection.b.{key}": value for key, value in keys.items()}
        service |= {"wellhead.tier.connection": "b", "log.remote.storage.enable": True}
        with wellhead.Broker(data, config=service):
            produce()
        assert chunks() == 1

        with wellhead.Broker(data, shared=True):
            produce()
            if credentials == "static":
                until(lambda: "remembers no secrets" in caplog.text, 60)
                wellhead.Broker(data, config=service, shared=True).close()
        assert chunks() == 2

    assert "other values" not in caplog.text
    for path in data.rglob("*"):
        assert path.is_dir() or PASSWORD.encode() not in path.read_bytes(), path
