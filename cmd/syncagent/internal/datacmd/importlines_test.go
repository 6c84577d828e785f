package datacmd

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/test/testkit"
)

// endless is a JSON line with a value of size bytes. While it is read, it measures how much the live heap has grown.
type endless struct {
	io.Reader
	read, before, peak uint64
}

func newEndless(before string, size int64, after string) *endless {
	value := io.LimitReader(repeated('a'), size)
	return &endless{Reader: io.MultiReader(strings.NewReader(before), value, strings.NewReader(after)), before: clitest.LiveHeap()}
}

type repeated byte

func (r repeated) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r)
	}
	return len(p), nil
}

func (e *endless) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	e.read += uint64(n)
	if e.read>>23 != (e.read-uint64(n))>>23 {
		if now := clitest.LiveHeap(); now > e.before {
			e.peak = max(e.peak, now-e.before)
		}
	}
	return n, err
}

// TestLongLineNeedsBoundedMemory imports values that no agent takes. They are refused or left out, and what follows is read.
func TestLongLineNeedsBoundedMemory(t *testing.T) {
	testkit.Slow(t)
	const long = 17 << 20
	for _, test := range []struct {
		before      string
		size        int64
		after, want string
	}{
		{`{"op":"put","path":"/a","value":"`, long, `","mode":"0600"}` + "\n" + `{"op":"put","path":"/b","value":"x"}`, "left out 1 file"},
		{`{"value_base64":"`, long, `","op":"put","path":"/a" }`, "left out 1 file"},
		{`{"op":"put","path":"/a","value":"`, 1 << 30, `"}`, "line 1: it has more than 128 MiB"},
		{`[{"key":"a","value":"`, long, `"}]`, "a value of more than 16 MiB"},
		{`{"header":{},"kvs":[{"key":"YQ==","value":"`, long, `"}]}`, "a value of more than 16 MiB"},
		{`{"lease_duration":0,"data":{"a":"`, long, `"}}`, "more than 16 MiB"},
	} {
		in := newEndless(test.before, test.size, test.after)
		f := clitest.NewAgent()
		var stderr bytes.Buffer
		code := run(t.Context(), []string{"--socket", clitest.ServeKV(t, f), "import", "-", "/"}, in, io.Discard, &stderr)
		if code == cli.ExitOK || !strings.Contains(stderr.String(), test.want) {
			t.Errorf("%s: %s, want %q", test.before, stderr.String(), test.want)
		}
		if in.peak > 300<<20 {
			t.Errorf("%s: a heap of %d MiB", test.before, in.peak>>20)
		}
		if strings.Contains(test.after, "/b") && !slices.Contains(f.Paths(), "/b") {
			t.Error("the next line was not imported")
		}
	}
}

// TestLargeValueNeedsLittleMoreThanItsSize imports a value of the largest size that agents accept by default, as export writes it.
func TestLargeValueNeedsLittleMoreThanItsSize(t *testing.T) {
	const size = 64 << 20
	in := newEndless(`{"op":"put","path":"/a","mode":"","value_base64":"`, size/3*4, `"}`)
	var stderr bytes.Buffer
	run(t.Context(), []string{"--socket", clitest.ServeKV(t, clitest.NewAgent()), "import", "-", "/"}, in, io.Discard, &stderr)
	if want := "over the fake's limits.value"; !strings.Contains(stderr.String(), want) {
		t.Errorf("%s, want %q", stderr.String(), want)
	}
	if in.peak > size*5/4 {
		t.Errorf("a heap of %d MiB", in.peak>>20)
	}
}

func TestInterruptedImportIsNoBadInput(t *testing.T) {
	for _, begun := range []string{"", `{"op":"put","path":"/a","value":"x"}` + "\n" + strings.Repeat(" ", 1<<20)} {
		ctx, cancel := context.WithCancel(t.Context())
		in, out := io.Pipe()
		go func() {
			_, _ = io.WriteString(out, begun)
			cancel() // the user waits for the rest no longer
		}()
		var stderr bytes.Buffer
		if code := run(ctx, []string{"--socket", clitest.ServeKV(t, clitest.NewAgent()), "import", "-", "/"}, in, io.Discard, &stderr); code != cli.ExitInterrupted {
			t.Errorf("after %d bytes: exit code %d, %s", len(begun), code, stderr.String())
		}
		_ = in.Close()
	}
}
