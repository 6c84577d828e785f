package datacmd

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"

	"syncagent/agent/api"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

func TestOnlyTheLastWriteOfAnImportIsComplete(t *testing.T) {
	for values, want := range map[int][]bool{1: {true}, 1000: {true}, 1001: {false, true}} {
		var mu sync.Mutex
		var got []bool
		_, kv := apiv1connect.NewKVHandler(clitest.NewAgent())
		socket := clitest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if batch := r.URL.Path == apiv1connect.KVBatchProcedure; batch || r.URL.Path == apiv1connect.KVPutProcedure {
				mu.Lock()
				got = append(got, api.Complete(r.Header.Get(api.CompleteHeader), batch))
				mu.Unlock()
			}
			kv.ServeHTTP(w, r)
		}))
		var input, stderr bytes.Buffer
		for i := range values {
			fmt.Fprintf(&input, `{"op": "put", "path": "/%d", "value": "1"}`+"\n", i)
		}
		if code := run(t.Context(), []string{"--socket", socket, "import", "-", "/app"}, &input, io.Discard, &stderr); code != cli.ExitOK {
			t.Fatalf("exit code %d: %s", code, stderr.String())
		}
		mu.Lock()
		if !slices.Equal(got, want) {
			t.Errorf("%d values: the writes are complete: %v, want %v", values, got, want)
		}
		mu.Unlock()
	}
}
