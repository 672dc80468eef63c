// Command generate compiles the .proto files of package confluent without protoc or protoc-gen-go.
// Run `go generate ./...` in go/.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/bufbuild/protocompile"
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

const packages = "github.com/wellhead-io/wellhead/go/schemaregistry/"

var files = []string{"confluent/meta.proto", "confluent/types/decimal.proto"}

func main() {
	for _, name := range files {
		path, text, err := generate(name)
		if err == nil {
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "generate:", err)
			os.Exit(1)
		}
	}
}

// generate returns the output path and Go code for a file. It runs in schemaregistry/confluent, and
// names are relative to the parent directory.
func generate(name string) (path, text string, err error) {
	sources := &protocompile.SourceResolver{ImportPaths: []string{".."}}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(sources),
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	compiled, err := compiler.Compile(context.Background(), name)
	if err != nil {
		return "", "", err
	}
	file := protodesc.ToFileDescriptorProto(compiled[0])
	descriptor := protodesc.ToFileDescriptorProto(descriptorpb.File_google_protobuf_descriptor_proto)
	request := &pluginpb.CodeGeneratorRequest{
		FileToGenerate: []string{name},
		ProtoFile:      []*descriptorpb.FileDescriptorProto{descriptor, file},
		Parameter:      proto.String("M" + name + "=" + packages + name[:strings.LastIndex(name, "/")]),
	}
	plugin, err := protogen.Options{}.New(request)
	if err != nil {
		return "", "", err
	}
	gengo.GenerateFile(plugin, plugin.FilesByPath[name])
	response := plugin.Response()
	if response.Error != nil {
		return "", "", fmt.Errorf("%s", *response.Error)
	}
	path = strings.TrimSuffix("../"+name, ".proto") + ".pb.go"
	return path, response.File[0].GetContent(), nil
}
