package interop

import (
	"runtime/debug"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"syncagent/agent/agenttest"
)

func TestEmbeddedAgentLeavesTheCollectorAlone(t *testing.T) {
	t.Setenv("GOGC", "") // `syncagent agent` respects both variables too
	t.Setenv("GOMEMLIMIT", "")
	const limit, percent = 1 << 30, 123
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	_, stop, err := agenttest.Start()
	if err != nil {
		t.Fatal(err)
	}
	if got := debug.SetMemoryLimit(limit); got != limit {
		t.Errorf("the memory limit is %d, want %d", got, limit)
	}
	if got := debug.SetGCPercent(percent); got != percent {
		t.Errorf("the collector waits for %d %%, want %d", got, percent)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// A name that two packages register ends the program before main.
func TestEmbeddedAgentRegistersNoNameOfGRPC(t *testing.T) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		if name := string(file.Package()); strings.HasPrefix(name, "grpc.health.") || strings.HasPrefix(name, "grpc.reflection.") {
			t.Errorf("%s registers the package %s", file.Path(), file.Package())
		}
		return true
	})
}
