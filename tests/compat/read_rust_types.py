"""The structs and enums that a program can reach from the crate `wellhead`.

A program may match an exhaustive type completely or build it with a literal, so any new variant or
field breaks it. A type that only signatures expose has no path, and is listed as `(Name)`.
"""

import re
from pathlib import Path

from read_rust import TEST_ONLY, TYPE, Module, Names, Workspace, describe, parts

Definition = tuple[Module, str]
#: Signatures expose these for tests and for the other crates. They lead to the implementation.
INTERNAL = {"Node", "Pageable", "Rng"}


def members(workspace: Workspace, item: Definition) -> list[tuple[Module, Names]]:
    """The public signatures of an item, with the modules whose imports they use."""
    module, name = item
    blocks = [(module, module.defined[name])] + [
        (other, block)
        for other in module.root.tree()
        for type_name, block in other.impls
        if type_name == name and workspace.resolve(other, name) == item
    ]
    return [(scope, describe({name}, [block])) for scope, block in blocks]


def is_internal(item: Definition) -> bool:
    module, name = item
    parent = module.parent
    return name in INTERNAL or module.is_internal or bool(parent and is_internal((parent, name)))


def reachable(workspace: Workspace) -> dict[Definition, list[str]]:
    """Each item with its public paths."""
    found: dict[Definition, list[str]] = {}
    modules = [("", workspace.crate("wellhead"))]
    for prefix, module in modules:
        for name in sorted(workspace.public_names(module)):
            target = workspace.resolve(module, name)
            if isinstance(target, Module):
                modules += [] if target.is_internal else [(f"{prefix}{name}::", target)]
            elif target and not (target[0].is_internal and module is module.root):
                found.setdefault(target, []).append(prefix + name)
    pending = list(found)
    for item in pending:
        for scope, signatures in members(workspace, item):
            for path in (m[0] for text in signatures.values() for m in TYPE.finditer(text)):
                target = workspace.resolve(scope, path)
                if isinstance(target, tuple) and target not in found and not is_internal(target):
                    found[target] = [f"({target[1]})"]
                    pending.append(target)
    return found


def field_names(body: str) -> str:
    named = [re.match(r"(?:pub )?(\w+): ", field) for field in parts(body)]
    return ", ".join(sorted(m[1] if m else str(i) for i, m in enumerate(named)))


def shape(module: Module, name: str) -> str | None:
    """The variants or fields of an exhaustive type. None for any other item."""
    head, body = module.defined[name]
    if name in module.non_exhaustive:
        return None
    body = (body or head.partition("(")[2].rpartition(")")[0]).replace("->", "")
    if head.startswith("pub enum"):
        fields = re.compile(r" ?[({](.*)[)}]")
        variants = (fields.sub(lambda m: f" {{{field_names(m[1])}}}", v) for v in parts(body))
        return ", ".join(sorted(variants))
    if head.startswith("pub struct") and all(field.startswith("pub ") for field in parts(body)):
        return field_names(body) or "no fields"
    return None


def breaks(released: Names, checkout: Path) -> list[str]:
    found = []
    for item, paths in reachable(Workspace(checkout)).items():
        was, now = next((released[p] for p in paths if p in released), None), shape(*item)
        if was is None and now is not None:
            found.append(f"{paths[0]} is new, and needs #[non_exhaustive] or a private field")
        elif was != now:
            found.append(f"{paths[0]} was released with {was}, and is {now or 'not exhaustive'}")
    return found


def unnamed(checkout: Path, private: re.Pattern[str] = TEST_ONLY) -> Names:
    """The members of the types without a path, which `read_rust` does not list."""
    workspace = Workspace(checkout, private)
    return {
        name: "member"
        for item, paths in reachable(workspace).items()
        if paths[0].startswith("(")
        for _, signatures in members(workspace, item)
        for name in signatures
        if name != item[1]
    }
