package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/record"
)

func TestClassify(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	end()
	remote := func(code api.Code) error {
		return clitest.Error(connect.CodeUnknown, string(code), "told by the agent")
	}
	for _, row := range []struct {
		name string
		ctx  context.Context
		err  error
		exit int
		code string
	}{
		{"anything", t.Context(), errors.New("x"), 1, "failed"},
		{"usage, wrapped", t.Context(), fmt.Errorf("read: %w", Usagef("x")), 2, "usage"},
		{"path", t.Context(), record.CheckPath("x"), 2, "bad_path"},
		{"not found", t.Context(), remote(api.CodeNotFound), 3, "not_found"},
		{"denied", t.Context(), remote(api.CodeDenied), 4, "denied"},
		{"no policy", t.Context(), remote(api.CodeNoPolicy), 4, "no_policy"},
		{"stopping", t.Context(), remote(api.CodeStopping), 5, "stopping"},
		{"precondition", t.Context(), remote(api.CodePrecondition), 6, "precondition"},
		{"too large", t.Context(), remote(api.CodeTooLarge), 2, "too_large"},
		{"bad policy", t.Context(), remote(api.CodeBadPolicy), 2, "bad_policy"},
		{"bad cursor", t.Context(), remote(api.CodeBadCursor), 2, "bad_cursor"},
		{"disk full", t.Context(), remote(api.CodeDiskFull), 1, "disk_full"},
		{"clock", t.Context(), remote(api.CodeClock), 1, "clock"},
		{"in use", t.Context(), &api.Error{Code: api.CodeInUse}, 1, "in_use"},
		{"key file mode", t.Context(), &api.Error{Code: api.CodeBadKeyFile}, 2, "bad_key_file"},
		{"no key file", t.Context(), &api.Error{Code: api.CodeNoKeyFile}, 1, "no_key_file"},
		{"interrupted", ended, context.Canceled, 130, "interrupted"},
		{"interrupted call", ended, connect.NewError(connect.CodeCanceled, context.Canceled), 130, "interrupted"},
		{"own reasons at the end", ended, remote(api.CodeDenied), 4, "denied"},
		{"out of time", t.Context(), fmt.Errorf("read: %w", context.DeadlineExceeded), 1, "timeout"},
		{"call out of time", t.Context(), connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded), 1, "timeout"},
		{"canceled by itself", t.Context(), context.Canceled, 1, "failed"},
	} {
		f := Classify(row.ctx, row.err)
		if ExitCode(f) != row.exit || string(f.Code) != row.code {
			t.Errorf("%s: exit %d, code %s, want %d, %s", row.name, ExitCode(f), f.Code, row.exit, row.code)
		}
		if row.code == "timeout" && (!strings.HasSuffix(f.Message, "no answer in time") || f.Hint == "") {
			t.Errorf("%s: %q, hint %q", row.name, f.Message, f.Hint)
		}
	}
}

func TestFailurePrint(t *testing.T) {
	f := api.Errorf("partly", "deleted %d: %w", 3, errors.New("x < y")).WithHint("one\ntwo")
	var b strings.Builder
	printError(&b, f, nil, true, 0)
	want := "syncagent: error: deleted 3: x < y\nhint: one\nhint: two\n" +
		`{"error":{"code":"partly","hint":"one\ntwo","message":"deleted 3: x < y"}}` + "\n"
	if b.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", b.String(), want)
	}
}
