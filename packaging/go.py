"""Lays out the Go module as it is published: go.py OUT PLATFORM=LIBRARY...

    go.py build/package/go linux_amd64=libwellhead.a

The module of the checkout links with what `make lib` put beside it, or with the installed library.
The published one brings it: each platform's library is a module of its own, and Go fetches the one
that a program is built for.

    OUT/go                     the module: the checkout's, which asks for the libraries
    OUT/go-lib/linux_amd64     a library's module
    OUT/proxy                  both as files of a module proxy: GOPROXY=file://OUT/proxy
"""

import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

REPO = Path(__file__).resolve().parents[1]
MODULE = "github.com/wellhead-io/wellhead/go"
# A repository of its own: a clone of the sources need not carry the libraries of every release.
LIBRARIES = "github.com/wellhead-io/wellhead-go-lib"
BUILT = [f"internal/cabi/{name}" for name in ("lib", "include", "stamp.h", "built.go")]

HEADER = """\
//go:build cgo

package cabi

// The library comes as a module for each platform; what Go's tools need of it here is its header.

/*
#cgo CFLAGS: -I${SRCDIR}/include
*/
import "C"
"""
LINK = """\
//go:build cgo && !dynamic && %s

package cabi

import _ "%s"
"""
MISSING = """\
//go:build cgo && !dynamic && !(%s)

package cabi

/*
#error "wellhead's library comes for %s: elsewhere install it and build with -tags dynamic"
*/
import "C"
"""
LIBRARY = """\
//go:build cgo

// Package %s is Wellhead's C library for %s. The package kafka of %s imports it.
package %s

/*
#cgo LDFLAGS: ${SRCDIR}/libwellhead.a -lm -ldl -lpthread -lrt
*/
import "C"
"""


def version() -> str:
    found = re.search(r'^version = "(.+)"', (REPO / "Cargo.toml").read_text(), re.M)
    assert found, "Cargo.toml has the version"
    return "v" + found[1]


def main_module(to: Path, platforms: list[str]) -> None:
    def built(folder: str, names: list[str]) -> list[str]:
        at = Path(folder).relative_to(REPO / "go")
        return [n for n in names if (at / n).as_posix() in BUILT]

    shutil.copytree(REPO / "go", to, ignore=built)
    shutil.copy(REPO / "LICENSE", to)
    cabi = to / "internal" / "cabi"
    (cabi / "include").mkdir()
    shutil.copy(REPO / "ffi" / "include" / "wellhead.h", cabi / "include")
    (cabi / "link_static.go").unlink()
    (cabi / "header.go").write_text(HEADER)
    with (to / "go.mod").open("a") as mod:
        for platform in platforms:
            mod.write(f"\nrequire {LIBRARIES}/{platform} {version()}\n")
    tags = [platform.replace("_", " && ") for platform in platforms]
    for platform, tag in zip(platforms, tags, strict=True):
        text = LINK % (tag, f"{LIBRARIES}/{platform}")
        # Go reads the end of a file's name as a platform too.
        (cabi / f"link_{platform}.go").write_text(text)
    there = " and ".join(p.replace("_", "/") for p in platforms)
    (cabi / "link_missing.go").write_text(MISSING % (" || ".join(f"({t})" for t in tags), there))


def library_module(to: Path, platform: str, library: Path) -> None:
    to.mkdir(parents=True)
    shutil.copy(library, to / "libwellhead.a")
    shutil.copy(REPO / "LICENSE", to)
    with (to / "rust-licenses.txt").open("wb") as notices:
        script = REPO / "packaging" / "licenses.py"
        subprocess.run([sys.executable, script, "wellhead-ffi"], stdout=notices, check=True)
    go = re.search(r"^go .+$", (REPO / "go" / "go.mod").read_text(), re.M)
    assert go, "go.mod says which Go it needs"
    (to / "go.mod").write_text(f"module {LIBRARIES}/{platform}\n\n{go[0]}\n")
    text = LIBRARY % (platform, platform.replace("_", "/"), MODULE, platform)
    (to / "library.go").write_text(text)


def proxied(proxy: Path, module: str, folder: Path) -> None:
    """As https://go.dev/ref/mod#goproxy-protocol has it."""
    at = proxy / module / "@v"
    at.mkdir(parents=True)
    (at / "list").write_text(version() + "\n")
    (at / f"{version()}.info").write_text(f'{{"Version": "{version()}"}}\n')
    shutil.copy(folder / "go.mod", at / f"{version()}.mod")
    with zipfile.ZipFile(at / f"{version()}.zip", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as z:
        for file in sorted(p for p in folder.rglob("*") if p.is_file()):
            z.write(file, f"{module}@{version()}/{file.relative_to(folder).as_posix()}")


def main() -> None:
    out = Path(sys.argv[1]).resolve()
    libraries = dict(pair.split("=", 1) for pair in sys.argv[2:])
    assert libraries, __doc__
    shutil.rmtree(out, ignore_errors=True)
    main_module(out / "go", list(libraries))
    proxied(out / "proxy", MODULE, out / "go")
    for platform, library in libraries.items():
        folder = out / "go-lib" / platform
        library_module(folder, platform, Path(library))
        proxied(out / "proxy", f"{LIBRARIES}/{platform}", folder)
    print(f"go/: the Go module {version()} with its library for {', '.join(libraries)}")


if __name__ == "__main__":
    main()
