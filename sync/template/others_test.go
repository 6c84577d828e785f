package template

import (
	"errors"
	"strings"
	"testing"
)

func TestG7_PublicErrorQuotesNoTemplate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want string
	}{
		{errors.New(`/t/motd:1:3: executing "/t/motd" at <parseInt "hunter2">: error calling parseInt: it is not a number`), "line 1 of its template: syncagent status"},
		{errors.New(`/t/motd:2: unexpected "hunter2" in operand`), "line 2 of its template"},
		{errors.New("no value at /public/hunter2"), ""},
		{&MissingError{[]string{"/t/motd"}}, ""},
		{&MissingError{[]string{"/public/a", "/t/motd"}}, ""},
		{&MissingError{[]string{"/public/a", "/public/b"}}, "no value at /public/a, /public/b"},
	} {
		got := publicError(c.err, "/public")
		if !strings.Contains(got, c.want) || strings.Contains(got, "/t/") || strings.Contains(got, "hunter2") {
			t.Errorf("%v: %q", c.err, got)
		}
	}
}
