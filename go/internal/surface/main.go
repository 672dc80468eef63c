// Command surface generates docs/reference/confluent-kafka-go.md, which lists the exported names of
// confluent-kafka-go that this module lacks.
//
// It parses both modules without compiling them, and gets confluent-kafka-go from the module proxy.
// Run `go run ./internal/surface` in go/ to write the page, or add -print to display it.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	module  = "github.com/confluentinc/confluent-kafka-go/v2"
	version = "v2.14.1"
	page    = "../docs/reference/confluent-kafka-go.md"
)

// ignoredPackages matches test helpers, vendored C libraries and code generators.
var ignoredPackages = regexp.MustCompile(
	`/(internal|test|integration|librdkafka_vendor|go_rdkafka_generr)(/|$)`)

const head = `# Missing confluent-kafka-go APIs

These exported names of confluent-kafka-go %s are missing from Wellhead. All others exist under
the same name, with ` + "`github.com/wellhead-io/wellhead/go`" + ` in place of
` + "`%s`" + `. JSON marshaling methods are not compared.
The [schemas guide](../guides/schemas.md#go) lists differences in behaviour.

` + "`go run ./internal/surface` in `go/`" + ` generates this page, and a test checks it.

| Package | Missing | Why |
|---|---|---|
`

// wholePackage stands for all names of a package and its subpackages.
const wholePackage = "the whole package"

// gap is a name of a package that we lack.
type gap struct{ folder, name string }

// reasons must have exactly one entry per gap.
var reasons = map[gap]string{
	{"kafka", "WriteErrorCodes"}: "a build tool that generates confluent-kafka-go's error constants",
	{"schemaregistry/rules/encryption", wholePackage}: "not implemented, including its KMS subpackages; " +
		"a message whose schema requires encryption is rejected",
}

func main() {
	show := flag.Bool("print", false, "print the page instead of writing it")
	flag.Parse()
	theirs, err := download()
	if err != nil {
		fmt.Fprintln(os.Stderr, "surface:", err)
		os.Exit(1)
	}
	text, err := compare(theirs, ".")
	if err == nil && *show {
		fmt.Print(text)
	} else if err == nil {
		err = os.WriteFile(page, []byte(text), 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "surface:", err)
		os.Exit(1)
	}
}

// download returns the directory of confluent-kafka-go in the module cache.
func download() (string, error) {
	get := exec.Command("go", "mod", "download", "-json", module+"@"+version)
	get.Dir = os.TempDir() // Outside this module, which requires a different Go version.
	out, err := get.Output()
	if err != nil {
		return "", fmt.Errorf("%s could not be fetched: %w", module, err)
	}
	var found struct{ Dir string }
	return found.Dir, json.Unmarshal(out, &found)
}

// compare returns the page for two folders that have the same packages.
func compare(theirs, ours string) (string, error) {
	var gaps []gap
	for _, root := range []string{"kafka", "schemaregistry"} {
		visit := func(path string, at fs.DirEntry, err error) error {
			if err != nil || !at.IsDir() {
				return err
			}
			folder, err := filepath.Rel(theirs, path)
			if err != nil || ignoredPackages.MatchString("/"+folder) {
				return err
			}
			want, err := exported(path)
			if err != nil || len(want) == 0 {
				return err
			}
			have, err := exported(filepath.Join(ours, folder))
			if err != nil {
				return err
			}
			for _, name := range missing(want, have) {
				gaps = append(gaps, gap{filepath.ToSlash(folder), name})
			}
			if len(have) == 0 {
				return filepath.SkipDir // Its subpackages are missing too.
			}
			return nil
		}
		if err := filepath.WalkDir(filepath.Join(theirs, root), visit); err != nil {
			return "", err
		}
	}
	text, err := rows(gaps, reasons)
	return fmt.Sprintf(head, version, module) + text, err
}

// rows formats the table. It fails if gaps and reasons do not match.
func rows(gaps []gap, reasons map[gap]string) (string, error) {
	var text strings.Builder
	var errs []error
	for _, g := range gaps {
		if reasons[g] == "" {
			errs = append(errs, fmt.Errorf("%s lacks %s, and `reasons` has none", g.folder, g.name))
		}
		name := g.name
		if name != wholePackage {
			name = "`" + name + "`"
		}
		fmt.Fprintf(&text, "| `%s` | %s | %s |\n", g.folder, name, reasons[g])
	}
	for g := range reasons {
		if !slices.Contains(gaps, g) {
			errs = append(errs, fmt.Errorf("%s does not lack %s: remove its reason", g.folder, g.name))
		}
	}
	return text.String(), errors.Join(errs...)
}

// missing returns what of `want` is not in `have`, sorted.
func missing(want, have map[string]bool) (lacks []string) {
	if len(have) == 0 {
		return []string{wholePackage}
	}
	for name := range want {
		outer, inner, member := strings.Cut(name, ".")
		forJSON := inner == "MarshalJSON" || inner == "UnmarshalJSON"
		if !have[name] && (!member || have[outer] && !forJSON) {
			lacks = append(lacks, name)
		}
	}
	slices.Sort(lacks)
	return lacks
}

// exported returns the exported names of the package in folder, as `Name` and `Type.Member`.
func exported(folder string) (map[string]bool, error) {
	names := map[string]bool{}
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if file.Name.Name == "main" {
			return nil, nil
		}
		for _, node := range file.Decls {
			declared(node, func(name string) {
				for _, part := range strings.Split(name, ".") {
					if !ast.IsExported(part) {
						return
					}
				}
				names[name] = true
			})
		}
	}
	return names, err
}

func declared(node ast.Decl, add func(string)) {
	switch node := node.(type) {
	case *ast.FuncDecl:
		if node.Recv == nil {
			add(node.Name.Name)
		} else {
			add(baseTypeName(node.Recv.List[0].Type) + "." + node.Name.Name)
		}
	case *ast.GenDecl:
		for _, spec := range node.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					add(name.Name)
				}
			case *ast.TypeSpec:
				add(spec.Name.Name)
				for _, name := range members(spec.Type) {
					add(spec.Name.Name + "." + name)
				}
			}
		}
	}
}

// members returns the fields of a struct and the methods of an interface.
func members(node ast.Expr) (names []string) {
	var fields *ast.FieldList
	switch node := node.(type) {
	case *ast.StructType:
		fields = node.Fields
	case *ast.InterfaceType:
		fields = node.Methods
	default:
		return nil
	}
	for _, field := range fields.List {
		if len(field.Names) == 0 {
			names = append(names, baseTypeName(field.Type))
		}
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	return names
}

// baseTypeName returns a type's name without pointer, package or type parameters.
func baseTypeName(node ast.Expr) string {
	switch node := node.(type) {
	case *ast.Ident:
		return node.Name
	case *ast.StarExpr:
		return baseTypeName(node.X)
	case *ast.SelectorExpr:
		return node.Sel.Name
	case *ast.IndexExpr:
		return baseTypeName(node.X)
	case *ast.IndexListExpr:
		return baseTypeName(node.X)
	}
	return ""
}
