// Command protogen generates Go code from .proto files without protoc: it compiles them with protocompile, which is
// pure Go, and hands the result to protoc plugins that `go run` builds at the versions of go.mod.
//
//	go run -modfile=tools/go.mod tools/protogen/main.go agent/api/v1/syncagent.proto
//
// Run it at the module's root; paths of files are their import paths. Generated files land beside the sources.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/pluginpb"
)

var plugins = []string{
	"google.golang.org/protobuf/cmd/protoc-gen-go",
	"connectrpc.com/connect/cmd/protoc-gen-connect-go",
}

func main() {
	if err := generate(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "protogen:", err)
		os.Exit(1)
	}
}

func generate(ctx context.Context, sources []string) error {
	if len(sources) == 0 {
		return errors.New("name at least one .proto file")
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{}),
		SourceInfoMode: protocompile.SourceInfoStandard, // comments travel into the Go code
	}
	files, err := compiler.Compile(ctx, sources...)
	if err != nil {
		return err
	}
	request, err := proto.Marshal(requestFor(sources, files))
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	for _, plugin := range plugins {
		if err := run(ctx, plugin, request); err != nil {
			return fmt.Errorf("%s: %w", plugin, err)
		}
	}
	return nil
}

// requestFor lists the files with all their imports, each after those that it imports, as the plugin protocol wants.
func requestFor(sources []string, files linker.Files) *pluginpb.CodeGeneratorRequest {
	request := &pluginpb.CodeGeneratorRequest{
		FileToGenerate: sources,
		Parameter:      proto.String("paths=source_relative"),
	}
	seen := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(fd protoreflect.FileDescriptor) {
		if seen[fd.Path()] {
			return
		}
		seen[fd.Path()] = true
		for i := range fd.Imports().Len() {
			add(fd.Imports().Get(i).FileDescriptor)
		}
		request.ProtoFile = append(request.ProtoFile, protoutil.ProtoFromFileDescriptor(fd))
	}
	for _, f := range files {
		add(f)
	}
	return request
}

func run(ctx context.Context, plugin string, request []byte) error {
	cmd := exec.CommandContext(ctx, "go", "run", plugin)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(request), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(out, &response); err != nil {
		return fmt.Errorf("decode response: %w", err)
	}
	if response.Error != nil {
		return errors.New(response.GetError())
	}
	for _, f := range response.File {
		content := []byte(f.GetContent())
		if f.GetName() == healthCode {
			content, err = withOwnRegistry(f.GetContent())
			if err != nil {
				return fmt.Errorf("%s: %w", f.GetName(), err)
			}
		}
		if old, _ := os.ReadFile(f.GetName()); bytes.Equal(old, content) {
			continue // a compiler may be reading it
		}
		if err := os.MkdirAll(filepath.Dir(f.GetName()), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(f.GetName(), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// healthCode declares the same names as the health package of grpc-go. If both were in protobuf's global registry, a program that links
// both would panic at its start.
const healthCode = "agent/api/health/v1/health.pb.go"

// withOwnRegistry keeps the names of generated code out of the global registry. protoc-gen-go has no option for that.
func withOwnRegistry(code string) ([]byte, error) {
	for _, edit := range []struct{ after, add string }{
		{"import (\n", `protoregistry "google.golang.org/protobuf/reflect/protoregistry"`},
		{"protoimpl.TypeBuilder{\n", "TypeRegistry: new(protoregistry.Types),"},
		{"protoimpl.DescBuilder{\n", "FileRegistry: new(protoregistry.Files),"},
	} {
		if strings.Count(code, edit.after) != 1 {
			return nil, fmt.Errorf("the generated code does not have %q exactly once", edit.after)
		}
		code = strings.Replace(code, edit.after, edit.after+edit.add+"\n", 1)
	}
	return format.Source([]byte(code))
}
