package source

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"syncagent/agent/kv"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/template"
)

// listCounter is a store that counts lists.
type listCounter struct {
	kv.Store
	lists *int
}

func (s listCounter) Snapshot() (kv.Snapshot, error) {
	n, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	return countedView{n.(*staging.View), s.lists}, nil
}

// countedView is a snapshot of a listCounter.
type countedView struct {
	*staging.View
	lists *int
}

func (n countedView) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
	*n.lists++
	return n.View.List(prefix, values, fn)
}

// views are the two ways to read one state: that of the agent, and that of a service, which is a template in a process of its own.
// Both are tested without HTTP. Outside of its View, a kv.Direct keeps no snapshot between calls, like the API.
var views = map[string]func(Source, context.Context, *valueCache, func(template.Reader) error) error{
	"in the agent": Source.view, "as a service": Source.viewOverHTTP,
}

// listAndKeys is a template that lists a prefix, reads a value, and tests for another one.
const listAndKeys = `{{ range tree "p" }}{{ .Key }}={{ .Value }} {{ end }}{{ keyOrDefault "q" "none" }} {{ keyExists "p/1" }}`

// renderTo returns a function for View that renders listAndKeys into text, and counts its calls in times.
func renderTo(t *testing.T, text *string, times *int) func(template.Reader) error {
	return func(r template.Reader) error {
		result, err := template.Render(t.Context(), template.Template{Text: listAndKeys}, r)
		*text = string(result.Text)
		*times++
		return err
	}
}

// After the first rendering, a change costs one rendering and no list, and gives the text that a new template would.
func TestTemplateReadsOnlyWhatHasChanged(t *testing.T) {
	for name, view := range views {
		t.Run(name, func(t *testing.T) {
			plain, store := ownStore(t, "me / rw")
			awaitJudged(t, store)
			var lists int
			s := Source{direct: kv.NewDirect(listCounter{staging.New(store, record.PublicKey{}, func() bool { return true }, nil).Files(), &lists})}
			cache, random := &valueCache{}, rand.New(rand.NewPCG(1, 2))
			paths := []string{"/p", "/p/1", "/p/2", "/p/2/x", "/p/2-", "/pp", "/q", "/q/below"}
			for i := range 40 {
				op := crdtstore.Op{Path: paths[random.IntN(len(paths))], Delete: random.IntN(3) == 0}
				if !op.Delete {
					op.Value = fmt.Append(nil, i)
				}
				write(t, store, op)
				var got, want string
				var renderings int
				lists = 0
				if err := view(s, t.Context(), cache, renderTo(t, &got, &renderings)); err != nil {
					t.Fatal(err)
				}
				if _, err := plain.View(t.Context(), renderTo(t, &want, new(int))); err != nil {
					t.Fatal(err)
				}
				if got != want || renderings != 1 || i > 0 && lists > 0 {
					t.Fatalf("write %d: %q, want %q; %d renderings, %d lists", i, got, want, renderings, lists)
				}
			}
		})
	}
}

// awaitJudged returns when the store has applied its policy to all rows. Until then it names no changes.
func awaitJudged(t *testing.T, store *crdtstore.Store) {
	t.Helper()
	for store.Stats().Judging {
		write(t, store, crdtstore.Op{Path: "/turn"})
	}
}

// What the agent cannot name as a change of single values makes the template read everything again.
func TestTemplateListsAgainWhenItMust(t *testing.T) {
	large := strings.Repeat("x", record.MaxInlineValue+1)
	for name, view := range views {
		t.Run(name, func(t *testing.T) {
			s, store := ownStore(t, "me / rw")
			cache := &valueCache{}
			shows := func(want string) {
				t.Helper()
				var got string
				if err := view(s, t.Context(), cache, renderTo(t, &got, new(int))); err != nil || got != want {
					t.Fatalf("%.40q, want %.40q: %v", got, want, err)
				}
			}
			shows("none false")
			upload, err := store.Upload(t.Context(), "/q", strings.NewReader(large))
			if err != nil {
				t.Fatal(err)
			}
			defer upload.Close()
			write(t, store, crdtstore.Op{Path: "/q", Upload: upload})
			shows(large + " false")

			write(t, store, crdtstore.Op{Path: record.RolloutDir("/") + "/x"})
			if cache.update(t.Context(), s.agent()); cache.cursor != "" {
				t.Error("the cache outlives the change of a rollout")
			}
		})
	}
}

// A service ends with one state, even if both of its values change between its reads of them, in every rendering.
func TestG5_TemplateOfAServiceReadsOneState(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	awaitJudged(t, store)
	var a, b template.Value
	writes := 0
	err := s.viewOverHTTP(t.Context(), &valueCache{}, func(r template.Reader) (err error) {
		a, _, err = r.Get("/a")
		if err != nil {
			return err
		}
		writes++
		value := fmt.Append(nil, writes)
		write(t, store, crdtstore.Op{Path: "/a", Value: value}, crdtstore.Op{Path: "/b", Value: value})
		b, _, err = r.Get("/b")
		return err
	})
	if err != nil || a.Text != b.Text {
		t.Errorf("a is %q, b is %q: %v", a.Text, b.Text, err)
	}
}

// denyingStore denies the values and lists at /secret, as the API does for a service. In the agent they are absent.
type denyingStore struct{ kv.Store }

func (s denyingStore) Snapshot() (kv.Snapshot, error) {
	n, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	return denyingView{n.(*staging.View)}, nil
}

// denyingView is a snapshot of a denyingStore.
type denyingView struct{ *staging.View }

func (n denyingView) Get(path string, value bool) (crdtstore.Item, error) {
	if path == "/secret" {
		return crdtstore.Item{}, crdtstore.ErrDenied
	}
	return n.View.Get(path, value)
}

func (n denyingView) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
	if prefix == "/secret" {
		return crdtstore.ErrDenied
	}
	return n.View.List(prefix, values, fn)
}

func TestTemplateOfAServiceEndsBesideADeniedRead(t *testing.T) {
	_, store := ownStore(t, "me / rw")
	awaitJudged(t, store)
	s := Source{direct: kv.NewDirect(denyingStore{staging.New(store, record.PublicKey{}, func() bool { return true }, nil).Files()})}
	renderings := 0
	err := s.viewOverHTTP(t.Context(), &valueCache{}, func(r template.Reader) error {
		_, _, ofGet := r.Get("/secret")
		ofList := r.List("/secret", true, func(template.Value) error { return nil })
		if ofGet == nil || ofList == nil {
			t.Errorf("got %v and %v, want two denials", ofGet, ofList)
		}
		_, _, err := r.Get("/busy")
		renderings++
		write(t, store, crdtstore.Op{Path: "/busy", Value: fmt.Append(nil, renderings)})
		return err
	})
	if err != nil || renderings != 2 {
		t.Errorf("%d renderings, want 2: %v", renderings, err)
	}
}
