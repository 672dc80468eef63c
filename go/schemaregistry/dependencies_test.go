package schemaregistry

import (
	"os/exec"
	"strings"
	"testing"
)

// All packages are in one module, so kafka and streams must not import third-party libraries.
func TestKafkaAndStreamsNeedNoLibrary(t *testing.T) {
	const other = "{{if not .Standard}}{{.ImportPath}}{{end}}"
	out, err := exec.Command("go", "list", "-deps", "-f", other, "../kafka", "../streams").Output()
	if err != nil {
		t.Fatal(err)
	}
	needed := strings.Fields(string(out))
	for _, name := range needed {
		if !strings.HasPrefix(name, "github.com/wellhead-io/wellhead/go/") {
			t.Errorf("a program that imports kafka or streams needs %s", name)
		}
	}
	if len(needed) < 3 {
		t.Fatal(needed)
	}
}
