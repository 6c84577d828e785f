package datacmd

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"syncagent/agent/api"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// importedWrites runs an import, and returns for each of its writes whether it says that it is complete.
func importedWrites(t *testing.T, source string, stdin io.Reader) (complete []bool, code int) {
	var mu sync.Mutex
	var got []bool
	writes := []string{apiv1connect.KVBatchProcedure, apiv1connect.KVPutProcedure, apiv1connect.KVUploadProcedure}
	_, kv := apiv1connect.NewKVHandler(clitest.NewAgent())
	socket := testkit.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(writes, r.URL.Path) {
			mu.Lock()
			got = append(got, r.Header.Get(api.CompleteHeader) == "true")
			mu.Unlock()
		}
		kv.ServeHTTP(w, r)
	}))
	code = run(t.Context(), []string{"--socket", socket, "import", source, "/app"}, stdin, io.Discard, t.Output())
	mu.Lock()
	defer mu.Unlock()
	return got, code
}

func TestOnlyTheLastWriteOfAnImportIsComplete(t *testing.T) {
	for values, want := range map[int][]bool{1: {true}, 1000: {true}, 1001: {false, true}} {
		var input bytes.Buffer
		for i := range values {
			fmt.Fprintf(&input, `{"op": "put", "path": "/%d", "value": "1"}`+"\n", i)
		}
		if got, code := importedWrites(t, "-", &input); code != cli.ExitOK || !slices.Equal(got, want) {
			t.Errorf("%d values: exit code %d; the writes are complete: %v, want %v", values, code, got, want)
		}
	}
}

func TestImportThatEndsInALargeFileIsComplete(t *testing.T) {
	const small, large = 1, record.MaxInlineValue + 1
	for _, sizes := range [][]int{{small, large}, {large, small}, {large, large}} {
		dir := t.TempDir()
		for i, size := range sizes {
			if err := os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), make([]byte, size), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		got, _ := importedWrites(t, dir, &bytes.Buffer{}) // the fake agent refuses large values, after it has read them
		if want := []bool{false, true}; !slices.Equal(got, want) {
			t.Errorf("files of %v bytes: the writes are complete: %v, want %v", sizes, got, want)
		}
	}
}
