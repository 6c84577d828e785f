package git

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func ids(text string) (all []ID) {
	for id := range strings.FieldsSeq(text) {
		all = append(all, ID(id))
	}
	slices.Sort(all)
	return all
}

func TestHistoryAgreesWithGit(t *testing.T) {
	slow(t)
	t.Parallel()
	dir := t.TempDir()
	shell(t, dir, `
		grow() {
			save $1; git -C $1 switch -qc side; save $1 side; git -C $1 switch -q main; save $1 second
			git -C $1 merge -q --no-ff side -m 'two
lines

body'
		}
		make loose; grow loose; git -C loose config uploadpack.allowFilter true
		make long --object-format=sha256; grow long; git clone -q --no-local long longpacked
		git clone -q --no-local loose packed; git -C packed pack-refs --all
		cp -r loose kept; git -C kept maintenance run --quiet --task=loose-objects; git -C kept prune-packed
		git clone -q --filter=tree:0 file://$PWD/loose partial
		git clone -q --shared packed shared; git clone -q --shared shared twice
		git clone -q --shared packed relative; echo ../../../packed/.git/objects >relative/.git/objects/info/alternates
		echo ../../../relative/.git/objects >packed/.git/objects/info/alternates
		git -C packed worktree add -q ../tree; git -C packed worktree add -q --detach ../detached
		make outer; git -C outer submodule -q add ../loose sub`)
	for _, name := range []string{
		"loose", "long", "longpacked", "packed", "kept", "partial", "shared", "twice", "relative", "tree", "detached", "outer/sub",
	} {
		top := filepath.Join(dir, name)
		in, page := new(Checkouts).Find(top + "/d/page")
		head, err := in.Head()
		if err != nil || page != "d/page" || head.Subject != "two lines" || head.ID != ID(shell(t, top, "git rev-parse HEAD")) {
			t.Errorf("%s: %s is in %+v: %v", name, page, head, err)
			continue
		}
		h, err := in.History(head.ID, 4)
		if err != nil || !h.Complete() || h.Commits[0] != head.ID || !slices.Equal(h.Roots, h.Commits[3:]) ||
			!slices.Equal(slices.Sorted(slices.Values(h.Commits)), ids(shell(t, top, "git rev-list HEAD"))) {
			t.Errorf("%s has the history %+v: %v", name, h, err)
		}
		if h, _ := in.History(head.ID, 3); !h.Limited || h.Shallow || len(h.Commits) != 3 {
			t.Errorf("%s has the limited history %+v", name, h)
		}
		for _, unknown := range []ID{"", "abc", "../x", ID(strings.Repeat("1", 40)), ID(strings.Repeat("1", 64)), ID(head.tree.String())} {
			if in.Has(unknown) {
				t.Errorf("%s has the commit %q", name, unknown)
			}
		}
	}
}

func TestShallowCloneKnowsTheParentsThatItLacks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	parent := ID(shell(t, dir, `make repo; save repo; save repo 2; save repo 3; git clone -q --depth 1 file://$PWD/repo clone; git -C repo rev-parse HEAD^`))
	in, _ := new(Checkouts).Find(dir + "/clone")
	head, _ := in.Head()
	h, err := in.History(head.ID, 10)
	if err != nil || !h.Shallow || h.Limited || h.Roots != nil || !slices.Equal(h.Commits, []ID{head.ID, parent}) {
		t.Errorf("history %+v: %v", h, err)
	}
	if in.Has(parent) || !in.Has(head.ID) {
		t.Error("the clone has just one commit")
	}
}

func TestHeadWithoutCommit(t *testing.T) {
	t.Parallel()
	for script, fails := range map[string]bool{
		"":                                     false,
		"echo nonsense >.git/HEAD":             true,
		"echo 'ref: HEAD' >.git/HEAD":          true,
		"echo 'ref: ../d/page' >.git/HEAD":     true,
		"save .; rm -rf .git/objects/??":       true,
		"save .; git switch -q --orphan other": false,
	} {
		dir := t.TempDir()
		shell(t, dir, "make .;"+script)
		in, _ := new(Checkouts).Find(dir)
		if head, err := in.Head(); head.ID != "" || (err != nil) != fails {
			t.Errorf("after %q, HEAD is %+v: %v", script, head, err)
		}
	}
}

func TestPlaceOf(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"https://example.com/team/infra":                     "example.com/team/infra",
		"https://ci:token@Example.com/team/infra.git/?key=1": "example.com/team/infra",
		"ssh://git@example.com:2222/team/infra.git":          "example.com/team/infra",
		"git@example.com:team/infra.git":                     "example.com/team/infra",
		"https://ci:to%ken@example.com/team/infra":           "example.com/team/infra",
		"file:///srv/infra.git":                              "/srv/infra",
		"/srv/infra/.git":                                    "/srv/infra",
	} {
		if got := placeOf(address); got != want {
			t.Errorf("%s is at %s, want %s", address, got, want)
		}
	}
}
