package schemaregistry_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/wellhead-io/wellhead/go/kafka"
)

// The program that the docs show sends a record and reads it, with a broker and a registry of the
// test's own.
func TestTheHelloProgram(t *testing.T) {
	source, err := os.ReadFile("../../examples/hello/go/avro/main.go")
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := kafka.NewMockCluster(1)
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	if err := cluster.CreateTopic("orders", 1, 1); err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer(
		"localhost:9092", cluster.BootstrapServers(), "http://localhost:8081", "mock://",
	).Replace(string(source))
	program := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(program, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	output, err := exec.Command("go", "run", program).CombinedOutput()
	if err != nil || !strings.HasSuffix(string(output), "order 7: pen\n") {
		t.Fatalf("%v: %s", err, output)
	}
}
