package template

import (
	"slices"
	"strings"
	"testing"
)

func TestFileWithoutATextStillUsesWhatTheFailureDidNotReach(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ keyOrDefault "n" "x" | parseInt }}` + backends)
	r.store.write("/max", "2")
	r.store.leaseWith("/n", "1")
	r.want("1[2:]", "")
	delete(r.store.now, "/n") // it expires
	r.store.write("/max", "3", "/web/a", "A", "/other", "O")
	s := NewSource(r.store, r.o)
	if _, _ = s.Render(t.Context()); s.latest().err == nil {
		t.Fatalf("got the text %q, want none", s.latest().Text)
	}
	for _, path := range []string{"/max", "/web/a"} {
		if used, _, uses := s.Uses(path); !uses || used != r.store.now[path].Version {
			t.Errorf("%s is used: %v, in version %v", path, uses, used)
		}
	}
	if got, want := s.UsedPaths(), []string{"/max", "/n", "/web"}; !slices.Equal(got, want) {
		t.Errorf("it uses %v, want %v", got, want)
	}
}

func TestTemplateThatNeverRenderedUsesWhatItNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		functions  Functions
		text, want string
	}{
		{Consul, `{{ key "max" }}{{ ls "web" }}`, "/app/max /app/web"},
		{Consul, `{{ keyExists "a" }}{{ keyExistsGet "b" }}{{ "x" | keyOrDefault "c" }}{{ "max" | key }}`, "/app/a /app/b /app/c /app/max"},
		{Consul, `{{ range safeLs "a" }}{{ else }}{{ len (tree "b") }}{{ end }}{{ define "d" }}{{ safeTree "web" }}{{ end }}`, "/app/a /app/b /app/web"},
		{Consul, `{{ key (print "max") }}{{ "max" | toUpper | key }}{{ key "" }}{{ ls "" }}{{ key "no//path" }}{{ env "web" }}`, ""},
		{Confd, `{{ exists "/a" }}{{ (get "/b").Value }}{{ getv "/max" "x" }}{{ lsdir "/web" }}`, "/app/a /app/b /app/max /app/web"},
		{Confd, `{{ gets "/web/a*" }}{{ getvs "/max" }}`, "/app/max /app/web"},
	} {
		r := newRestarted(t, false)
		r.o.Template = Template{Functions: c.functions, Prefix: "/app"}
		r.edit(`{{ parseBool "typo" }}` + c.text)
		r.store.write("/app/max", "2", "/app/web/a", "A", "/app/other", "O")
		s := NewSource(r.store, r.o)
		_, _ = s.Render(t.Context())
		if got := strings.Join(s.UsedPaths(), " "); got != c.want || s.latest().err == nil {
			t.Errorf("%s uses %q after %v, want %q", c.text, got, s.latest().err, c.want)
		}
		for _, path := range []string{"/app/max", "/app/web/a"} {
			if used, _, uses := s.Uses(path); uses && used != r.store.now[path].Version {
				t.Errorf("%s uses %s in version %v", c.text, path, used)
			}
		}
	}
}

func TestTemplateWithASyntaxErrorUsesWhatItNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		template   Template
		text, want string
	}{
		{Template{}, `{{ range ls "web" }}{{ key "max" }}`, "/max /web"},
		{Template{}, `{{ key "max" } {{- "b" | key -}}{{ "x" | keyOrDefault "c" }}`, "/b /c /max"},
		{Template{}, "{{ key \"open }}{{ len (tree `web`) | tpyo }}", "/web"},
		{Template{}, `key "a" {{/* key "b" */}}{{ eq .key "c" }}{{ eq $key "d" }}{{ key (print "e") }}{{ "key \"f\"" }}`, ""},
		{Template{Functions: Confd, Prefix: "/app", LeftDelim: "[[", RightDelim: "]]"}, `{{ getv "/a" }}[[ getv "/max" ]][[ end ]]`, "/app/max"},
	} {
		r := newRestarted(t, false)
		r.o.Template = c.template
		r.edit(c.text)
		r.store.write("/max", "2", "/other", "O")
		s := NewSource(r.store, r.o)
		_, _ = s.Render(t.Context())
		if got := strings.Join(s.UsedPaths(), " "); got != c.want || s.latest().err == nil {
			t.Errorf("%s uses %q after %v, want %q", c.text, got, s.latest().err, c.want)
		}
	}
}

func TestTextDoesNotUseWhatItOnlyNames(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ if false }}{{ key "max" }}{{ end }}`)
	s := NewSource(r.store, r.o)
	if _, err := s.Render(t.Context()); err != nil || len(s.UsedPaths()) > 0 {
		t.Errorf("it uses %v after %v", s.UsedPaths(), err)
	}
}
