package crdtstore

import (
	"fmt"
	"strings"
	"testing"
)

func TestSelect(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 2)
	a := n.start("a", nil)
	a.apply(n.policy([]string{"a"}, "a peer", "a / rw"))
	ops := []Op{{Path: "/a"}, {Path: "/a-b"}, {Path: "/a/0/x"}, {Path: "/a0"}, {Path: "/old/x"}, {Path: "/old/y"}, {Path: "/z/hidden"}, {Path: "/z/seen"}}
	for i := range 500 {
		ops = append(ops, Op{Path: fmt.Sprint("/a/big/", i)})
	}
	for _, ops := range [][]Op{ops, {{Path: "/old/x", Delete: true}, {Path: "/old/y", Delete: true}, {Path: "/a/0/x", Delete: true}}} {
		if _, err := a.Write(t.Context(), ops); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		q    Selection
		want string
	}{
		{Selection{Prefix: "/", Depth: 1}, "/a /a-b /a/big/0 /a0 /z/seen"},
		{Selection{Prefix: "/", Depth: 1, Names: true}, "/a /a-b /a/big/0 /a0 /z/seen"},
		{Selection{Prefix: "/", Depth: 1, Deleted: true}, "/a/0/x /old/x"},
		{Selection{Prefix: "/", Depth: 2, Deleted: true, Names: true}, "/a/0/x /old/x /old/y"},
		{Selection{Prefix: "/", Depth: 1, StartsWith: "/a-"}, "/a-b"},
		{Selection{Prefix: "/a", Depth: 1}, "/a /a/big/0"},
		{Selection{Prefix: "/a", Depth: 1, StartsWith: "/a/"}, "/a/big/0"},
		{Selection{Prefix: "/a", Depth: 1, StartsWith: "/z"}, ""},
		{Selection{Prefix: "/a/big", Depth: 1, StartsWith: "/a/big/499"}, "/a/big/499"},
		{Selection{Prefix: "/a", Exact: true}, "/a"},
	} {
		c.q.Sees = func(path string) bool { return path != "/z/hidden" }
		for _, judging := range []bool{false, true} {
			snap, err := a.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			snap.judge = judging
			var got []string
			rows := a.rowsRead(func() { err = snap.Select(c.q, func(i Item) error { got = append(got, i.Path); return nil }) })
			snap.Close()
			if err != nil || strings.Join(got, " ") != c.want || (!judging && !c.q.Deleted && rows > 100) {
				t.Errorf("%+v, judging %v: %q from %d rows, want %q: %v", c.q, judging, got, rows, c.want, err)
			}
		}
	}
}
