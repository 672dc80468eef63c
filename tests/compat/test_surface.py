"""Programs that were written for a released version go on running.

The names that they may use are in `names/`, and `programs/user.*` are such programs.
"""

import os
import shutil
import sys
from pathlib import Path

import pytest

import read_c
import read_command
import read_rust
import read_rust_types
import surface
from kit import CHECKOUT, PROGRAMS, WELLHEAD, go_run, run
from surface import READ, breaks, load

SHARED = "dylib" if sys.platform == "darwin" else "so"


@pytest.mark.parametrize("name", READ)
def test_no_public_name_is_gone(name: str) -> None:
    found = breaks(load(name), READ[name]())
    assert not found, "\n".join([f"{len(found)} breaks:", *found[:50]])


def test_rust_types_stay_exhaustive_and_new_ones_are_not() -> None:
    found = read_rust_types.breaks(load("rust-exhaustive.txt"), CHECKOUT)
    assert not found, "\n".join(found)


# Each program starts a broker on the folder that it is given.


def test_the_command_is_used_as_before(tmp_path: Path) -> None:
    path = f"{WELLHEAD.parent}:{os.environ['PATH']}"
    run("sh", PROGRAMS / "user.sh", tmp_path / "data", env={**os.environ, "PATH": path})


def test_python_is_used_as_before(tmp_path: Path) -> None:
    run(sys.executable, PROGRAMS / "user.py", tmp_path / "data")


def test_c_is_used_as_before(tmp_path: Path) -> None:
    program, include = tmp_path / "user", CHECKOUT / "ffi/include"
    library = tmp_path / f"libwellhead.{SHARED}"
    library.symlink_to(WELLHEAD.with_name(f"libwellhead_c.{SHARED}"))
    libraries = [library, f"-Wl,-rpath,{tmp_path}"]
    run("cc", "-std=c11", "-I", include, PROGRAMS / "user.c", *libraries, "-o", program)
    run(program, tmp_path / "data")


def test_go_is_used_as_before(tmp_path: Path) -> None:
    go_run(PROGRAMS / "user.go", tmp_path / "module", tmp_path / "data")


def test_rust_is_used_as_before(tmp_path: Path) -> None:
    run(WELLHEAD.with_name("compat-user"), tmp_path / "data")


# The lists can fail: each of these reads a copy in which one name is another.


def renamed(to: Path, files: list[str], old: str, new: str) -> Path:
    """A copy of what is read of the checkout; `old` is in the last of the files."""
    for name in files:
        copy = shutil.copytree if (CHECKOUT / name).is_dir() else shutil.copy
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        copy(CHECKOUT / name, to / name)
    for file in [f for f in (to / files[-1]).rglob("*") if f.is_file()] or [to / files[-1]]:
        text = file.read_bytes()  # not every file is a text
        if old.encode() in text:
            file.write_bytes(text.replace(old.encode(), new.encode(), 1))
            return to
    raise AssertionError(f"{files[-1]} has no {old}")


def test_another_name_is_noticed(tmp_path: Path) -> None:
    c = renamed(tmp_path / "c", ["ffi/include/wellhead.h"], "wh_batch_free(", "wh_batch_drop(")
    packages = ["go/streams", "go/sqldriver", "go/schemaregistry", "go/kafka"]
    go = renamed(tmp_path / "go", packages, ") SubscribeTopics(", ") Follow(")
    rust = renamed(tmp_path / "rust", ["core"], "pub fn alter_group_offsets(", "pub fn f(")
    command = tmp_path / "wellhead"
    command.write_text(f'#!/bin/sh\n{WELLHEAD} "$@" | sed s/--state-dir/--dir/\n')
    command.chmod(0o755)
    for name, gone, now in [
        ("c.txt", "wh_batch_free", read_c.read(c / "ffi/include/wellhead.h")),
        ("go.txt", "kafka.(*Consumer).SubscribeTopics", surface.go(go)),
        ("rust.txt", "Admin::alter_group_offsets", read_rust.read(rust)),
        ("command.txt", "wellhead sql --state-dir", read_command.read(command)),
    ]:
        assert f"gone: {gone} ({load(name)[gone]})" in breaks(load(name), now)


def test_a_rust_type_that_grows_is_noticed(tmp_path: Path) -> None:
    source = tmp_path / "core/wellhead/src/lib.rs"
    source.parent.mkdir(parents=True)
    text = """pub enum E { A, B { x: u8 } } pub struct S { pub a: u8 } pub struct T(pub u8);
        mod private { pub enum Unnamed { C } } pub fn f() -> private::Unnamed {}"""
    released = {"E": "A, B {x}", "S": "a", "T": "0", "(Unnamed)": "C"}
    for old, new, broken in [
        ("A,", "A, Z,", ["E"]),
        ("x: u8", "x: u8, y: u8", ["E"]),
        ("a: u8", "a: u8, pub b: u8", ["S"]),
        ("a: u8", "a: u8, b: u8", ["S"]),
        ("(pub u8", "(pub u8, pub u8", ["T"]),
        ("{ C", "{ C, D", ["(Unnamed)"]),
        ("pub enum E", "#[non_exhaustive] pub enum E", ["E"]),
        ("mod", "pub struct New { pub a: u8 } mod", ["New"]),
        ("mod", "#[non_exhaustive] #[derive(Clone)] pub enum New { A } mod", []),
        ("mod", "pub struct New { pub a: u8, b: u8 } pub type Alias = S; mod", []),
    ]:
        source.write_text(text.replace(old, new))
        assert [line.split()[0] for line in read_rust_types.breaks(released, tmp_path)] == broken


def test_a_narrower_range_is_a_break_and_a_wider_one_is_none() -> None:
    was = {"x, least": "1", "x, most": "9", "x": "Int"}
    assert not breaks(was, {"x, least": "0", "x, most": "10", "x": "Int", "new": "Int"})
    assert len(breaks(was, {"x, least": "2", "x, most": "8", "x": "Bool"})) == 3
