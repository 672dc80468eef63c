"""The troubleshooting page quotes messages that the code still has."""

import re

from manual import REPO

SOURCES = ["core/*/src/**/*.rs", "python/src/**/*.rs", "python/python/**/*.py", "go/streams/*.go"]


def test_the_quoted_messages_exist() -> None:
    page = (REPO / "docs/guides/troubleshooting.md").read_bytes()
    messages = re.findall(rb"(?m)^\| `([^`]+)` \|", page)
    files = [f for pattern in SOURCES for f in REPO.glob(pattern) if "test" not in f.name]
    code = re.sub(rb"\\\n *", b"", b"".join(f.read_bytes() for f in files))
    assert messages
    assert [message for message in messages if message not in code] == []
