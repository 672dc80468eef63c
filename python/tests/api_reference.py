"""Generates docs/reference/python/ from the installed package.

Docstrings come from the objects, which includes those of the extension. Signatures come from the
source and the stub, so the pages do not depend on the version of Python.
"""

import ast
import enum
import functools
import importlib
import inspect
import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import wellhead.aio
import wellhead.streams
from wellhead.streams import _expr

FOLDER = Path(__file__).resolve().parents[2] / "docs/reference/python"
_REGISTRY = [f"schema_registry{name}" for name in ("", ".avro", ".json_schema", ".protobuf")]
#: The modules of each page. An object is described where it appears first.
PAGES = {
    "admin": ["admin"],
    "aio": ["aio"],
    "dbapi": ["dbapi"],
    "wellhead": ["", "error", "serialization", "notebook"],
    "streams": ["streams", "streams.functions"],
    "schema-registry": _REGISTRY,
}
#: Classes that methods return, but that the module does not export.
UNEXPORTED = {"wellhead.streams": [_expr.Json, _expr.Lists, _expr.Strings, _expr.Then, _expr.Times]}
HEADER = "<!-- Generated: WELLHEAD_REGENERATE=1 pytest python/tests/test_api_reference.py -->"
WIDTH = 100
Function = ast.FunctionDef | ast.AsyncFunctionDef


@functools.cache
def definitions(module: str) -> dict[str, Any]:
    """The classes, functions and methods in a module's source, by qualified name."""
    file = Path(importlib.import_module(module).__file__ or "")
    found = {}
    source = file if file.suffix == ".py" else file.with_name("_wellhead.pyi")
    for node in ast.parse(source.read_text()).body:
        if isinstance(node, Function | ast.ClassDef):
            found[node.name] = node
            found |= {f"{node.name}.{m.name}": m for m in node.body if isinstance(m, Function)}
    return found


def definition(owner: Any, member: str = "") -> Any:
    name = f"{owner.__qualname__}.{member}".rstrip(".")
    return definitions(owner.__module__).get(name) or definitions("wellhead._wellhead").get(name)


def is_ours(item: Any) -> bool:
    return (getattr(item, "__module__", None) or "").startswith("wellhead")


def signature(name: str, node: Function, returns: bool = True) -> str:
    args = re.sub(r"^(self|cls)(: \w+)?(, /)?(, |$)", "", ast.unparse(node.args))
    result = f" -> {ast.unparse(node.returns)}" if returns and node.returns else ""
    # Lines break only after commas.
    text = re.sub(r"(?<!,) ", "\0", f"{name}({args}){result}")
    lines = textwrap.fill(text, WIDTH, subsequent_indent="    ", break_on_hyphens=False)
    return lines.replace("\0", " ")


def code(text: str) -> str:
    return f"```python\n{text}\n```"


def markdown(docstring: str | None) -> Iterator[str]:
    """Indented paragraphs become code, and lines that start with "`name`:" become list items."""
    wrap = functools.partial(textwrap.fill, width=WIDTH, break_on_hyphens=False)
    for paragraph in filter(None, inspect.cleandoc(docstring or "").split("\n\n")):
        if paragraph.startswith("    "):
            yield code(textwrap.dedent(paragraph))
            continue
        paragraph = re.sub(r"docs/([\w/-]+\.md)", r"[\1](../../\1)", paragraph)
        intro, *items = re.split(r"(?m)^(?:- |(?=`\w+`(?:(?:,| and) `?\w+`?)*: ))", paragraph)
        lines = [wrap(" ".join(intro.split()))]
        lines += [wrap("- " + " ".join(item.split()), subsequent_indent="  ") for item in items]
        yield "\n".join(lines).strip()


class Reference:
    def __init__(self) -> None:
        #: The public names without a docstring.
        self.undocumented: list[str] = []
        self._seen: dict[Any, str] = {}
        self.pages = {}
        for page, modules in PAGES.items():
            parts = [p for m in modules for p in self._module(f"wellhead.{m}".rstrip("."), page)]
            text = "\n\n".join([f"{parts[0]}\n{HEADER}", *parts[1:]]) + "\n"
            text = text.replace("```\n\n```python\n", "\n")
            self.pages[f"{page}.md"] = re.sub(r"(?m)^(#+ `.*`|```)\n\n(?!#)", r"\1\n", text)

    def _module(self, path: str, page: str) -> Iterator[str]:
        module = importlib.import_module(path)
        yield f"# `{path}`"
        yield from markdown(module.__doc__)
        others, sections = [], []
        names = getattr(module, "__all__", None) or definitions(path)
        # Aliases come last, so that an object is described under its own name.
        is_alias = {n: getattr(getattr(module, n, None), "__name__", n) != n for n in names}
        for name in sorted(names, key=lambda n: (is_alias[n], n)):
            item = getattr(module, name, None)
            if item is None or name.startswith("_") or inspect.ismodule(item):
                continue
            if not is_ours(item) or not (inspect.isclass(item) or inspect.isfunction(item)):
                others.append(f"`{name}`")
            elif item in self._seen:
                others.append(f"[`{name}`]({self._seen[item]})")
            elif page == "admin" and name in wellhead.__all__ and "admin" not in item.__module__:
                others.append(f"[`{name}`](wellhead.md#{name.lower()})")
            else:
                self._seen[item] = f"{page}.md#{name.lower()}"
                describe = self._class if inspect.isclass(item) else self._function
                sections += [f"## `{name}`", *describe(name, item)]
        if others:
            yield from markdown(f"Also exported: {', '.join(others)}.")
        if page == "wellhead" == path:
            links = [f"[`wellhead.{m[0]}`]({p}.md)" for p, m in PAGES.items() if p != page]
            yield from markdown(f"Subpackages: {', '.join(links)}.")
        yield from sections
        for cls in UNEXPORTED.get(path, []):
            yield from [f"## `{cls.__name__}`", *self._class(cls.__name__, cls)]

    def _docstring(self, name: str, text: str | None) -> Iterator[str]:
        if not text:
            self.undocumented.append(name)
        return markdown(text)

    def _function(self, name: str, function: Any) -> Iterator[str]:
        if node := definition(function):
            yield code(signature(name, node))
        yield from self._docstring(name, function.__doc__)

    def _class(self, name: str, cls: type) -> Iterator[str]:
        bases = list(filter(is_ours, cls.__mro__))
        constructors = (definition(base, m) for base in bases for m in ("__init__", "__new__"))
        lines = [signature(name, node, False) for node in constructors if node][:1]
        lines += [line for base in reversed(bases) for line in attributes(base)]
        if lines:
            yield code("\n".join(lines))
        # Python invents docstrings for dataclasses and named tuples.
        invented = (cls.__doc__ or "").startswith(f"{cls.__name__}(")
        yield from self._docstring(name, None if invented else cls.__doc__)
        exported = {*wellhead.__all__, *wellhead.aio.__all__, *wellhead.streams.__all__}
        parent = next((base for base in bases[1:] if base.__name__ in exported), None)
        if parent:
            yield f"Extends `{parent.__name__}`."
        own = [base for base in bases if not (parent and issubclass(parent, base))]
        for member in sorted({m for base in own for m in vars(base) if not m.startswith("_")}):
            yield from self._member(name, member, [b for b in bases if member in vars(b)])

    def _member(self, owner: str, name: str, bases: list[type]) -> Iterator[str]:
        item = getattr(bases[0], name, None)
        node = definition(bases[0], name)
        if not node and inspect.isfunction(item):
            node = definition(inspect.unwrap(item))
        if not node:
            return
        yield f"### `{owner}.{name}`"
        if callable(item):
            yield code(signature("async " * inspect.iscoroutinefunction(item) + name, node))
        elif node.returns:
            yield code(f"{name}: {ast.unparse(node.returns)}")
        texts = [getattr(base, name).__doc__ for base in bases]
        blocking = owner.removeprefix("Async")
        if blocking != owner and hasattr(getattr(wellhead, blocking, None), name):
            texts.append(f"See [`{blocking}.{name}`](wellhead.md#{blocking.lower()}{name}).")
        yield from self._docstring(f"{owner}.{name}", next(filter(None, texts), None))


def attributes(cls: type) -> list[str]:
    """An enum's members, or the annotated attributes of another class, without its constants."""
    if issubclass(cls, enum.Enum):
        return textwrap.wrap(", ".join(cls.__members__), WIDTH)
    fields = [n for n in getattr(definition(cls), "body", []) if isinstance(n, ast.AnnAssign)]
    lines = [f"{ast.unparse(n.target)}: {ast.unparse(n.annotation)}" for n in fields]
    return [line for line in lines if line[0].islower()]
