package logpipe

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLineIsWrittenWhenWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := New(&out)
		fmt.Fprintln(w, "one")
		fmt.Fprintln(w, "two")
		if out.String() != "one\ntwo\n" {
			t.Errorf("got %q", out.String())
		}
	})
}

func TestHangingReaderCostsOneWaitAndLossIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, pipe := io.Pipe()
		w, start := New(pipe), time.Now()
		const lines, size = 3000, 1024
		for i := range lines {
			fmt.Fprintf(w, "%*d\n", size-1, i)
		}
		w.Flush()
		if waited := time.Since(start); waited != patience+flushTime {
			t.Errorf("waited for %s", waited)
		}
		go func() {
			w.Flush()
			pipe.Close()
		}()
		text, _ := io.ReadAll(reader)
		got := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
		kept := len(got) - 1
		if kept != maxQueued/size+1 || !strings.Contains(got[kept], fmt.Sprintf(`"lines":%d}`, lines-kept)) {
			t.Fatalf("%d lines, then %s", kept, got[kept])
		}
		for i, line := range got[:kept] {
			if strings.TrimSpace(line) != fmt.Sprint(i) {
				t.Fatalf("line %d is %s", i, strings.TrimSpace(line))
			}
		}
	})
}

func TestReaderThatIsGoneIsNoError(t *testing.T) {
	reader, pipe := io.Pipe()
	reader.Close()
	if n, err := New(pipe).Write([]byte("line\n")); n != 5 || err != nil {
		t.Errorf("got %d, %v", n, err)
	}
}
