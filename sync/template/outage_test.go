package template

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// absentStore is a store that can stop answering.
type absentStore struct {
	*fakeStore
	away atomic.Bool
	lag  time.Duration // of each view
}

// beatingStore is an absentStore whose values have no history, unless it says that all extend their predecessors.
type beatingStore struct {
	*absentStore
	extends bool
}

func (s beatingStore) Lifetimes(_ context.Context, versions map[string]record.Version) (map[string]mirror.Lifetime, error) {
	lifetimes := map[string]mirror.Lifetime{}
	for path := range versions {
		lifetimes[path] = mirror.Lifetime{Extends: s.extends}
	}
	return lifetimes, nil
}

// beat puts other bytes, with a version of the present time.
func (s beatingStore) beat(ttl time.Duration, mode uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := Value{Path: "/web/a", Text: time.Now().String(), Mode: mode, Expires: true, ExpiresAt: time.Now().Add(ttl)}
	v.Version = record.Version{HLC: record.NewHLC(time.Now()), Write: record.ID{1}}
	s.now[v.Path] = v
	s.report(mirror.Change{Path: v.Path, Version: v.Version, Expires: v.ExpiresAt})
}

func (s *absentStore) View(ctx context.Context, fn func(Reader) error) (string, error) {
	if s.away.Load() {
		return "", errors.New("no agent")
	}
	time.Sleep(s.lag)
	return s.fakeStore.View(ctx, fn)
}

func (s *absentStore) set(v Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v.Version, v.Expires = record.Version{HLC: record.HLC(len(s.log)+1) << 32, Write: record.ID{1}}, !v.ExpiresAt.IsZero()
	s.now[v.Path] = v
	s.report(mirror.Change{Path: v.Path, Version: v.Version, Expires: v.ExpiresAt})
}

func TestExpiryWithoutTheStore(t *testing.T) {
	const rest = ` {{ key "password" }}{{ range ls "web" }} {{ .Value }}{{ end }}`
	const safe = `{{ range safeLs "web" }} {{ .Value }}{{ end }}`
	const optional = `{{ keyOrDefault "token" "none" }}`
	for name, c := range map[string]struct {
		template, want string
		strict, stuck  bool
		unset          bool // only safe lists keep values
		check          string
	}{
		"the value goes":           {template: optional + rest, want: "none secret-two backend"},
		"strict expiry":            {template: optional + rest, strict: true, want: "none secret-two"},
		"no safe list":             {template: optional + rest, unset: true, want: "none secret-two"},
		"a safe list":              {template: optional + safe, unset: true, want: "none backend"},
		"a safe list and another":  {template: optional + safe + rest, unset: true, want: "none backend secret-two"},
		"a safe list and a name":   {template: `{{ keyOrDefault "web/a" "none" }}` + safe, unset: true, want: "none backend"},
		"the template needs it":    {template: `{{ key "token" }}` + rest, want: "secret-one secret-two backend", stuck: true},
		"another value is unknown": {template: `{{ or (keyOrDefault "token" "") (keyOrDefault "other" "") }}`, want: "secret-one", stuck: true},
		"a secret is transformed":  {template: optional + ` {{ key "password" | toUpper }}`, want: "secret-one SECRET-TWO", stuck: true},
		"the text never had it":    {template: `{{ if keyExists "token" }}{{ end }}text`, want: "text"},
		"the check refuses":        {template: optional, check: `grep -q secret "$SYNCAGENT_STAGED/out"`, want: "secret-one", stuck: true},
		"the check passes":         {template: optional, check: "true", want: "none"},
	} {
		from := source(t, c.template)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, state, store := t.TempDir(), t.TempDir(), &absentStore{fakeStore: newFakeStore()}
				store.set(Value{Path: "/token", Text: "secret-one", Mode: 0o600, ExpiresAt: time.Now().Add(10 * time.Second)})
				store.set(Value{Path: "/password", Text: "secret-two", Mode: 0o600})
				store.set(Value{Path: "/web/a", Text: "backend", ExpiresAt: time.Now().Add(10 * time.Second), Renewed: true})
				runFor := func(d time.Duration) mirror.Status {
					o := Options{From: from, Path: dir + "/out", Memory: state + "/out.used"}
					if !c.strict {
						o.Keep, o.KeepsAll = &deafAgent{}, !c.unset
					}
					settings := mirror.Options{Prefix: dir, Dir: dir, File: "out", StateDir: state, NoWatch: true}
					if c.check != "" {
						settings.Check = []string{"/bin/sh", "-c", c.check}
					}
					m, err := mirror.New(NewSource(store, o), settings)
					if err != nil {
						t.Fatal(err)
					}
					ctx, stop := context.WithCancel(t.Context())
					go m.Run(ctx) //nolint:errcheck // it returns nil only
					time.Sleep(d)
					defer synctest.Wait()
					defer stop()
					return m.Status()
				}
				runFor(time.Second)
				files, _ := filepath.Glob(state + "/*")
				for _, file := range files {
					if text, _ := os.ReadFile(file); bytes.Contains(text, []byte("secret-")) || bytes.Contains(text, []byte("c2VjcmV0")) {
						t.Errorf("%s has a secret: %s", file, text)
					}
				}
				store.away.Store(true)
				status := runFor(40 * time.Second)
				text, _ := os.ReadFile(dir + "/out")
				alarm := status.KeepsVoid && strings.Contains(status.LastError, mirror.KeepsVoid+": /token")
				if string(text) != c.want || alarm != c.stuck {
					t.Errorf("the text is %q, want %q; the status is %+v", text, c.want, status)
				}
			})
		})
	}
}

func TestListedValueThatIsReplacedInTimeOutlastsTheStore(t *testing.T) {
	const list, ttl = `{{ range ls "web" }}{{ if .Value }}up{{ end }}{{ end }}.`, 10 * time.Second
	for name, c := range map[string]struct {
		template               string
		after, nextTTL         time.Duration // the second put; 0: there is none
		mode                   uint16
		strict, extends, stays bool
		unset                  bool // only safe lists keep values
	}{
		"replaced in time":          {template: list, after: time.Second, nextTTL: ttl, stays: true},
		"replaced before the start": {template: list, extends: true, stays: true},
		"no safe list":              {template: list, after: time.Second, nextTTL: ttl, unset: true},
		"never replaced":            {template: list},
		"replaced too late":         {template: list, after: ttl + time.Second, nextTTL: ttl},
		"it expires no later":       {template: list, after: time.Second, nextTTL: ttl - time.Second},
		"private":                   {template: list, after: time.Second, nextTTL: ttl, extends: true, mode: 0o600},
		"strict expiry":             {template: list, after: time.Second, nextTTL: ttl, extends: true, strict: true},
		"read by name":              {template: `{{ if keyOrDefault "web/a" "" }}up{{ end }}.`, after: time.Second, nextTTL: ttl, extends: true},
	} {
		from := source(t, c.template)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, state := t.TempDir(), t.TempDir()
				store := beatingStore{&absentStore{fakeStore: newFakeStore()}, c.extends}
				store.beat(ttl, c.mode)
				start := func() (stop func()) {
					o := Options{From: from, Path: dir + "/out", Memory: state + "/out.used"}
					if !c.strict {
						o.Keep, o.KeepsAll = &deafAgent{}, !c.unset
					}
					m, err := mirror.New(NewSource(store, o), mirror.Options{Prefix: dir, Dir: dir, File: "out", StateDir: state, NoWatch: true})
					if err != nil {
						t.Fatal(err)
					}
					ctx, cancel := context.WithCancel(t.Context())
					go m.Run(ctx) //nolint:errcheck // it returns nil only
					return func() {
						cancel()
						synctest.Wait()
					}
				}
				stop := start()
				if c.after > 0 {
					time.Sleep(c.after)
					store.beat(c.nextTTL, c.mode)
				}
				time.Sleep(3 * time.Second)
				stop()
				before, _ := os.ReadFile(dir + "/out")
				store.away.Store(true)
				defer start()()
				time.Sleep(time.Minute)
				after, _ := os.ReadFile(dir + "/out")
				if string(before) != "up." || (string(after) == "up.") != c.stays {
					t.Errorf("the text was %q, and is %q", before, after)
				}
			})
		})
	}
}
