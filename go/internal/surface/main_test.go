package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Checks which names count as exported, and which missing ones are listed.
func TestNames(t *testing.T) {
	write := func(folder, text string) string {
		path := filepath.Join(t.TempDir(), folder)
		if err := os.MkdirAll(path, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(path, "a.go"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	theirs, err := exported(write("a", `package a
const A, b = 1, 2
type T struct { F int; g int; *U }
type I interface { M() }
type Gone struct { Inner int }
func (t *T) Do() {}
func (t T) MarshalJSON() {}
func (t u) Do() {}
func F[V any]() {}`))
	if err != nil {
		t.Fatal(err)
	}
	ours, err := exported(write("a", `package a
type T struct { g int }
type I interface { M() }
func F() {}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(missing(theirs, ours), " "); got != "A Gone T.Do T.F T.U" {
		t.Fatal(got)
	}
	none, err := exported(filepath.Join(t.TempDir(), "none"))
	if got := missing(theirs, none); err != nil || len(got) != 1 || got[0] != wholePackage {
		t.Fatal(got, err)
	}
}

func TestEveryGapNeedsAReason(t *testing.T) {
	name, all := gap{"a", "T.F"}, gap{"b", wholePackage}
	text, err := rows([]gap{name, all}, map[gap]string{name: "one", all: "two"})
	if err != nil || text != "| `a` | `T.F` | one |\n| `b` | the whole package | two |\n" {
		t.Error(text, err)
	}
	_, err = rows([]gap{name}, nil)
	if err == nil || !strings.Contains(err.Error(), "a lacks T.F") {
		t.Error(err)
	}
	_, err = rows(nil, map[gap]string{name: "one"})
	if err == nil || !strings.Contains(err.Error(), "a does not lack T.F") {
		t.Error(err)
	}
}
