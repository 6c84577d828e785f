package server

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	healthv1 "syncagent/agent/api/health/v1"
	reflectionv1 "syncagent/agent/api/reflection/v1"
)

// reflection serves gRPC's server reflection, by which tools learn the API without its .proto files. The library of Connect for it
// would slow the start of every command by a tenth.
type reflection struct{ services []string }

func (s reflection) serve(_ context.Context, stream *connect.BidiStream[reflectionv1.ServerReflectionRequest, reflectionv1.ServerReflectionResponse]) error {
	for {
		r, err := stream.Receive()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := stream.Send(s.respond(r)); err != nil {
			return err
		}
	}
}

func (s reflection) respond(r *reflectionv1.ServerReflectionRequest) *reflectionv1.ServerReflectionResponse {
	out := &reflectionv1.ServerReflectionResponse{ValidHost: r.GetHost(), OriginalRequest: r}
	var files [][]byte
	err := protoregistry.NotFound // also for extensions: those of the API are options in its own file
	switch q := r.GetMessageRequest().(type) {
	case *reflectionv1.ServerReflectionRequest_ListServices:
		list := &reflectionv1.ListServiceResponse{}
		for _, name := range s.services {
			list.Service = append(list.Service, &reflectionv1.ServiceResponse{Name: name})
		}
		out.MessageResponse = &reflectionv1.ServerReflectionResponse_ListServicesResponse{ListServicesResponse: list}
		return out
	case *reflectionv1.ServerReflectionRequest_FileByFilename:
		var file protoreflect.FileDescriptor
		file, err = findFile(q.FileByFilename)
		if err == nil {
			files, err = withImports(file)
		}
	case *reflectionv1.ServerReflectionRequest_FileContainingSymbol:
		var symbol protoreflect.Descriptor
		symbol, err = findSymbol(protoreflect.FullName(q.FileContainingSymbol))
		if err == nil {
			files, err = withImports(symbol.ParentFile())
		}
	}
	if err != nil {
		out.MessageResponse = &reflectionv1.ServerReflectionResponse_ErrorResponse{
			ErrorResponse: &reflectionv1.ErrorResponse{ErrorCode: int32(connect.CodeNotFound), ErrorMessage: "not found"},
		}
		return out
	}
	out.MessageResponse = &reflectionv1.ServerReflectionResponse_FileDescriptorResponse{
		FileDescriptorResponse: &reflectionv1.FileDescriptorResponse{FileDescriptorProto: files},
	}
	return out
}

// healthFile is not in the global registry, where a program that embeds the agent may have the same names from grpc-go.
var healthFile = healthv1.File_agent_api_health_v1_health_proto

func findFile(path string) (protoreflect.FileDescriptor, error) {
	if path == healthFile.Path() {
		return healthFile, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(path)
}

func findSymbol(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if !strings.HasPrefix(string(name), string(healthFile.Package())) {
		return protoregistry.GlobalFiles.FindDescriptorByName(name)
	}
	var health protoregistry.Files
	if err := health.RegisterFile(healthFile); err != nil {
		return nil, err
	}
	return health.FindDescriptorByName(name)
}

// withImports returns the descriptors of a file and of all files that it imports. Only those of the API are served.
func withImports(file protoreflect.FileDescriptor) (files [][]byte, err error) {
	seen := map[string]bool{file.Path(): true}
	for queue := []protoreflect.FileDescriptor{file}; len(queue) > 0; queue = queue[1:] {
		content, err := descriptorOf(queue[0])
		if err != nil {
			return nil, err
		}
		files = append(files, content)
		imports := queue[0].Imports()
		for i := range imports.Len() {
			if next := imports.Get(i); !seen[next.Path()] {
				seen[next.Path()] = true
				queue = append(queue, next.FileDescriptor)
			}
		}
	}
	return files, nil
}

// descriptorOf returns the serialized FileDescriptorProto of a file of the API, which the generated code of its messages holds.
func descriptorOf(file protoreflect.FileDescriptor) ([]byte, error) {
	if !strings.HasPrefix(file.Path(), "agent/api/") && !strings.HasPrefix(file.Path(), "google/protobuf/") {
		return nil, protoregistry.NotFound
	}
	message, err := messageOf(file)
	if err != nil {
		return nil, err
	}
	packed, _ := message.Zero().Interface().(interface{ Descriptor() ([]byte, []int) }).Descriptor()
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(z)
}

// messageOf returns one of the messages that a file declares.
func messageOf(file protoreflect.FileDescriptor) (protoreflect.MessageType, error) {
	if file == healthFile {
		return new(healthv1.HealthCheckRequest).ProtoReflect().Type(), nil
	}
	return protoregistry.GlobalTypes.FindMessageByName(file.Messages().Get(0).FullName())
}
