package valuecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// longList has more entries than ls -l aligns at once, and lists the last one after the first was printed.
type longList struct {
	apiv1connect.UnimplementedKVHandler
	printed chan struct{}
}

func (l longList) List(_ context.Context, _ *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	r := &apiv1.ListResponse{Cursor: "c"}
	for i := range rowsAtOnce {
		r.Entries = append(r.Entries, &apiv1.Entry{Path: fmt.Sprintf("/a/%04d", i), Size: 1000})
	}
	if err := stream.Send(r); err != nil {
		return err
	}
	select {
	case <-l.printed:
	case <-time.After(time.Minute):
		return errors.New("nothing is printed")
	}
	return stream.Send(&apiv1.ListResponse{Entries: []*apiv1.Entry{{Path: "/b", Size: 1}}})
}

// TestLongListIsPrintedWhileItComes: ls -l prints rows before the agent has listed all, in columns that stay in line.
func TestLongListIsPrintedWhileItComes(t *testing.T) {
	agent := longList{printed: make(chan struct{})}
	socket := clitest.ServeKV(t, agent)
	r, w := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- run(t.Context(), []string{"--socket", socket, "ls", "-l", "/"}, strings.NewReader(""), w, io.Discard)
		w.Close()
	}()
	lines := bufio.NewScanner(r)
	lines.Scan()
	head, last, rows := lines.Text(), "", 0
	close(agent.printed)
	for lines.Scan() {
		last = lines.Text()
		rows++
	}
	if got := <-code; got != cli.ExitOK || rows != rowsAtOnce+1 || !strings.HasSuffix(last, " /b") || strings.Index(last, "/b") != strings.Index(head, "PATH") {
		t.Errorf("exit code %d, %d rows\n%s\n%s", got, rows, head, last)
	}
}
