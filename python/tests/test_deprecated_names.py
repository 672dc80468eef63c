"""Released names that were renamed still work."""

from pathlib import Path

import pyarrow
import pytest

import wellhead
from wellhead import notebook, streams


def test_told_forwards_to_dropped_records(broker: wellhead.Broker, topic: str) -> None:
    with wellhead.Producer({"bootstrap.servers": broker.bootstrap_servers}) as producer:
        producer.produce(topic, b"{")
    app = streams.App(topic, broker.bootstrap_servers)
    app.stream(topic, {"n": int}).to(f"{topic}-out")
    with app:
        app.catch_up()
    driver = streams.TestDriver(app)
    driver.pipe(topic, b"{")
    table = wellhead.table(topic, {"n": int}, bootstrap=broker.bootstrap_servers)
    pyarrow.table(table)

    for reader in (app, driver, table):
        [dropped] = reader.dropped_records()
        assert (dropped.kind, dropped.count) == ("unreadable", 1)
        with pytest.warns(DeprecationWarning, match="use dropped_records") as warnings:
            assert reader.told() == [dropped]
        assert warnings[0].filename == __file__
        with pytest.deprecated_call(), pytest.raises(wellhead.KafkaException):
            reader.told(strict=True)


def test_left_out_and_answer() -> None:
    assert streams.LeftOut is streams.DroppedRecords
    assert notebook.Answer is notebook.QueryResult
    dropped = streams.LeftOut("aside", "clicks", 1, "late", 0, 4, "summary")
    assert (dropped.fate, dropped.kind) == ("aside", "late_output")
    assert repr(dropped).startswith("DroppedRecords(kind='late_output', source='clicks', count=1")

    result = notebook.Answer(pyarrow.table({"n": [1]}), told=[dropped])
    with pytest.warns(DeprecationWarning, match="told is deprecated: use dropped_records"):
        assert result.told == result.dropped_records == [dropped]
    with pytest.warns(DeprecationWarning, match="said is deprecated: use caption"):
        result.said = "totals"
    assert result.caption == "totals"


def test_load_result_attributes(broker: wellhead.Broker, topic: str, tmp_path: Path) -> None:
    file = tmp_path / "rows.jsonl"
    file.write_text('{"n": 1}\n{"n": 2}\n{"n": }\n')
    with pytest.warns(UserWarning):
        first, second = (wellhead.load(file, topic, broker, strict=False) for _ in range(2))
    with pytest.deprecated_call():
        assert first.left_out == first.dropped == 1
        assert second.already_there == second.already_loaded == 2
        assert first.understood is first.inferred


def test_string_agg_between() -> None:
    app = streams.App("separators")
    groups = app.stream("words", {"word": str}, key="key").group_by("key")
    old, new = streams.string_agg("word", between="-"), streams.string_agg("word", separator="")
    table = groups.agg(old=old, new=new)
    driver = streams.TestDriver(app)
    driver.pipe_all("words", [({"word": word}, "k", 0) for word in "ab"])
    row = driver.get(table, "k")
    assert row and (row["old"], row["new"]) == ("a-b", "ab")
