"""Which public names of confluent-kafka are not in ours: `python tests/surface.py` writes the page,
and `--print` only shows it.

Owns docs/reference/confluent-kafka.md, and why each name is missing. The original is read, not imported:
parts of it need libraries that nobody else here does. Names with an underscore and the original's
own test programs stay out."""

import ast
import importlib
import importlib.util
import re
import sys
from functools import lru_cache
from pathlib import Path
from typing import Dict, Iterator, List, Optional, Set, Tuple

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/confluent-kafka.md"
THEIRS, OURS = "confluent_kafka", "wellhead"
LEFT_OUT = ("confluent_kafka.kafkatest",)

HEAD = """# confluent-kafka compatibility (Python)

This page lists the public names of confluent-kafka {version} that Wellhead lacks. All others exist
under the same name, with `wellhead` in place of `confluent_kafka`. `python/tests/surface.py`
generates this page, and a test checks that it is current.

| Module | Missing | Why |
|---|---|---|
"""

#: Why a name is missing: the first pattern that is found in `module` or `module:name` says.
REASONS = {
    r"\.rules\.encryption$": (
        "key management services are not supported; messages that need encryption are rejected"
    ),
    r"\.cel\.(\w+_funcs|variant_path|string_format)$": (
        "Confluent's CEL extensions for decimals, times, variants and `format` are missing; "
        "a rule that needs one rejects the message"
    ),
    r"[.:]protobuf_result_writer$": (
        "CEL rules that build a new Protobuf message are rejected; use `CEL_FIELD` to change fields"
    ),
    r"\.cel\.(cel_field_presence|constraints|extra_func)$"
    r"|\.cel\.\w+:(DAYS_SHIFT|EXTRA_FUNCS|InterpretedRunner|decimal_boundary_value)$": (
        "internals of confluent-kafka's CEL executors"
    ),
    r"\.cel\.\w+:Schema$|decimal_utils:decimal_pb2$"
    r"|_share_consumer:(KafkaError|MessageField|SerializationContext)$": (
        "an incidental import; import it from the module that defines it"
    ),
    r"\.variant_utils:[A-Z0-9_]+$": (
        "encoding constants, which are private to `Variant` and `VariantBuilder`"
    ),
}


def root() -> Path:
    spec = importlib.util.find_spec(THEIRS)
    assert spec is not None and spec.origin is not None, f"{THEIRS} is not installed"
    return Path(spec.origin).parent


@lru_cache(None)
def source(module: str) -> Optional[Tuple[ast.Module, bool]]:
    """A module's text, and whether it is a package."""
    at = root().joinpath(*module.split(".")[1:])
    for path, package in ((at / "__init__.py", True), (at.with_suffix(".py"), False)):
        if path.exists():
            return ast.parse(path.read_text()), package
    stub = at.with_suffix(".pyi")
    return (ast.parse(stub.read_text()), False) if stub.exists() else None


def origin(module: str, node: ast.ImportFrom) -> str:
    """The module that something is imported from."""
    if not node.level:
        return node.module or ""
    found = source(module)
    up = node.level - (1 if found and found[1] else 0)
    base = module.split(".")[: len(module.split(".")) - up]
    return ".".join(base + ([node.module] if node.module else []))


def top(module: str) -> Iterator[Tuple[str, str, ast.AST]]:
    """The names of a module, where each is from, and what makes it."""
    found = source(module)
    for node in found[0].body if found else []:
        if isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
            yield node.name, module, node
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                if isinstance(target, ast.Name):
                    yield target.id, module, node
        elif isinstance(node, ast.ImportFrom) and origin(module, node).startswith(THEIRS):
            at = origin(module, node)
            for alias in node.names:
                if alias.name == "*":
                    names = exported(at)
                    yield from (n for n in top(at) if n[0] in names)
                else:
                    yield alias.asname or alias.name, f"{at}:{alias.name}", node


@lru_cache(None)
def exported(module: str) -> Set[str]:
    """The names that a module means for others."""
    names = {name: node for name, _, node in top(module)}
    said = names.get("__all__")
    if isinstance(said, ast.Assign) and isinstance(said.value, (ast.List, ast.Tuple)):
        return {ast.literal_eval(e) for e in said.value.elts}
    return {n for n, node in names.items() if not n.startswith("_") and not passing(module, node)}


def passing(module: str, node: ast.AST) -> bool:
    """Whether a name is there for the module's own use: its log, and what it has from inside."""
    if isinstance(node, ast.ImportFrom):
        return node.names[0].name != "*" and origin(module, node).rpartition(".")[2].startswith("_")
    made = node.value if isinstance(node, (ast.Assign, ast.AnnAssign)) else None
    function = made.func if isinstance(made, ast.Call) else None
    name = getattr(function, "attr", getattr(function, "id", ""))
    return name in ("TypeVar", "getLogger")


def class_of(module: str, name: str) -> Optional[Tuple[str, ast.ClassDef]]:
    """Where a class is written."""
    for found, at, node in top(module):
        if found == name and isinstance(node, ast.ClassDef):
            return at, node
        if found == name and isinstance(node, ast.ImportFrom):
            return class_of(*at.split(":"))
    return None


def members(module: str, name: str) -> Set[str]:
    """The methods and constants of a class, with those that it inherits."""
    found = class_of(module, name)
    if found is None:
        return set()
    at, node = found
    out = {n.name for n in node.body if isinstance(n, (ast.FunctionDef, ast.AsyncFunctionDef))}
    for n in node.body:
        if isinstance(n, ast.Assign):
            out |= {t.id for t in n.targets if isinstance(t, ast.Name)}
    for base in node.bases:
        base = base.value if isinstance(base, ast.Subscript) else base
        if isinstance(base, ast.Name):
            out |= members(at, base.id)
    return {m for m in out if not m.startswith("_")}


def modules() -> List[str]:
    """Those that a program may name."""
    found = set()
    for path in root().rglob("*.py*"):
        parts = path.relative_to(root()).with_suffix("").parts
        parts = parts[:-1] if parts[-1] == "__init__" else parts
        hidden = any(p.startswith("_") or p.endswith("_pb2") for p in parts)
        if path.suffix in (".py", ".pyi") and not hidden:
            found.add(".".join((THEIRS, *parts)))
    return sorted(m for m in found if not m.startswith(LEFT_OUT))


def missing() -> Dict[str, List[str]]:
    """By module; an empty list is the whole module."""
    out: Dict[str, List[str]] = {}
    for module in modules():
        if any(module.startswith(f"{gone}.") for gone, names in out.items() if not names):
            continue
        names = sorted(n for n in exported(module) if n not in ("kafkatest", "K", "V"))
        names = [n for n in names if not n.startswith("_")]
        try:
            ours = importlib.import_module(module.replace(THEIRS, OURS, 1))
        except ModuleNotFoundError as e:
            if not str(e.name).startswith(OURS):
                raise
            out[module] = []
            continue
        lacks = []
        for name in names:
            if not hasattr(ours, name):
                package = hasattr(ours, "__path__")
                if not package or importlib.util.find_spec(f"{ours.__name__}.{name}") is None:
                    lacks.append(name)
                continue
            known = getattr(ours, name)
            lacks += [f"{name}.{m}" for m in sorted(members(module, name)) if not hasattr(known, m)]
        if lacks:
            out[module] = lacks
    return out


def rows(lacking: Dict[str, List[str]], reasons: Dict[str, str]) -> List[str]:
    """One for each module and reason. LookupError for a name without one, and the other way."""
    found: Dict[Tuple[str, str], List[str]] = {}
    wrong = []
    for module, names in lacking.items():
        for name in names or [""]:
            at = f"{module}:{name}" if name else module
            pattern = next((p for p in reasons if re.search(p, at)), None)
            if pattern is None:
                wrong.append(f"{at} is missing, and REASONS does not say why")
            else:
                said = f"`{name}`" if name else "the whole module"
                found.setdefault((module, pattern), []).append(said)
    used = {pattern for _, pattern in found}
    wrong += [f"nothing is missing for the reason {p!r}" for p in reasons if p not in used]
    if wrong:
        raise LookupError("\n".join(wrong))
    return [f"| `{m}` | {', '.join(said)} | {reasons[p]} |\n" for (m, p), said in found.items()]


def page() -> str:
    from importlib.metadata import version

    return HEAD.format(version=version("confluent-kafka")) + "".join(rows(missing(), REASONS))


if __name__ == "__main__":
    if sys.argv[1:] == ["--print"]:
        sys.stdout.write(page())
    else:
        PAGE.write_text(page())
