"""Gives the core's SQL session the caller's tables, and its one-off queries to DataFusion."""

import json
import logging
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._topic_table import TopicTable, _Cluster, _Topic
from ._wellhead import KafkaException, _Catalog, _Script

if TYPE_CHECKING:
    from ._engine import SqlResult


@dataclass
class Session:
    cluster: _Cluster
    #: They hide everything else of their names.
    tables: Mapping[str, Any] = field(default_factory=dict)
    timeout: float = 30.0
    strict: bool = False
    #: A notebook's variable, for a name that the cluster lacks.
    variable: Callable[[str], Any] = lambda _: None
    #: False if the caller displays the warnings and dropped records.
    logs: bool = True
    declared: _Catalog | None = None
    #: Those of the last script.
    warnings: list[str] = field(default_factory=list)

    def execute(self, script: _Script) -> dict[str, Any]:
        """Returns the fields of `Executed` in src/session.rs."""
        cluster, topics, inputs = self.cluster, [], {name.lower() for name in script.inputs()}
        for name, table in self.tables.items() if script.one_off() is None else ():
            if inputs and name.lower() not in inputs:
                continue
            if not isinstance(table, TopicTable):
                raise ValueError(f"{name} is not a topic: a continuous query can only read topics")
            topic, cluster = table._topic, table._topic.cluster
            if topic.as_of_ms is not None and script.is_continuous():
                raise ValueError(f"{name} has as_of, which needs a query without EMIT")
            topics.append((name, json.dumps(topic.source), list(topic.columns.items())))
        client = cluster.properties()
        executed = script.execute(client, self.timeout, self.declared, list(self.tables), topics)
        self.declared = executed["declared"]
        self.warnings = executed["warnings"]
        for warning in self.warnings if self.logs else ():
            logging.getLogger("wellhead").warning(warning)
        return executed

    def query(
        self, script: _Script, memory_limit: int | str | None = None, cache: bool | None = None
    ) -> "SqlResult":
        """Plans a script's one-off query."""
        from ._engine import FileTable, ask

        catalog, tables = self._resolve(script)

        def find(name: str, options: Sequence[tuple[str, str]] = ()) -> Any:
            table = _lookup(tables, name)
            if table is None:
                return FileTable(self.logs)
            is_view = isinstance(table, TopicTable) and table._topic.is_view
            return table._view() if is_view else table

        try:
            return ask(script.one_off() or "", find, memory_limit, cache, catalog)
        except ValueError as e:
            e.args = (script.relocate(str(e)),)
            raise

    def _resolve(self, script: _Script) -> tuple[_Catalog | None, dict[str, Any]]:
        tables = dict(self.tables)
        for name in script.inputs():
            if isinstance(passed := _lookup(tables, name), TopicTable):
                passed._warn_if_stale()
        names = [name for name in script.inputs() if name not in tables]
        if not names and len(script) == 1:
            return None, tables
        try:
            executed = self.execute(script)
        except KafkaException as e:
            # A query of variables needs no cluster.
            if len(script) > 1 or "AUTHORIZATION" in e.args[0].name():
                raise
            return None, tables | {name: self._fallback(name, e) for name in names}
        tables.update(self.tables)
        for relation in json.loads(executed["relations"]):
            if relation["source"] is not None:
                relation["source"] |= {"strict": True} if self.strict else {}
                topic = _Topic(self.cluster, relation.copy, self.logs)
                tables[relation["name"]] = TopicTable(topic, ["*"], self.timeout)
        for name, why in executed["missing"]:
            tables[name] = self._fallback(name, ValueError(script.relocate(why)))
        return executed["catalog"], tables

    def _fallback(self, name: str, error: Exception) -> Any:
        for table in (self.variable(name), _lookup(self.tables, name)):
            if table is not None:
                return table
        if os.path.splitext(name)[1] in _FILE_SUFFIXES:
            raise FileNotFoundError(2, "no such file or topic", name) from error
        raise error


_FILE_SUFFIXES = ".csv .tsv .json .jsonl .ndjson .parquet .avro .xlsx .gz .zst .zip".split()


def _lookup(tables: Mapping[str, Any], name: str) -> Any:
    alike = [table for known, table in tables.items() if known.lower() == name.lower()]
    return tables.get(name, alike[0] if len(alike) == 1 else None)
