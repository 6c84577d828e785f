package acl

import (
	"fmt"
	"strings"
	"testing"
)

// liveAt counts paths as an agent does. One that begins with a ? has no content there.
func liveAt(before, after *Policy, paths []string) map[string]Live {
	live := map[string]Live{}
	for _, path := range paths {
		path, unseen := strings.CutPrefix(path, "?")
		tags := testNetwork.Tags(path)
		prefix := before.ClosestRule(tags)
		if deeper := after.ClosestRule(tags); len(deeper) > len(prefix) {
			prefix = deeper
		}
		l := live[prefix]
		l.Paths++
		if unseen {
			l.Unseen++
		}
		live[prefix] = l
	}
	return live
}

func TestReadLosses(t *testing.T) {
	const names = "identity web1 $web1\nidentity web2 $web2\nidentity web3 $web3\ngroup @hosts web1 web2 web3\n@hosts peer\n"
	paths := strings.Fields("/certs/web/a /certs/web/b /certs/web/c /certs/db /hosts/web1/x /hosts/web1/y /hosts/web2/x ?/secret/x /top")
	for _, c := range []struct{ name, before, after, want string }{
		{"one wrong letter", "@hosts /certs/web read", "@hosts /certs/wbe read", "web1 web2 web3: 3 of /certs/web"},
		{"nothing lives there", "@hosts /certs/wbe read", "", ""},
		{"only writing goes", "@hosts /certs rw", "@hosts /certs read", ""},
		{"the same by another rule", "@hosts /certs read", "* / read", ""},
		{"a prefix below stays", "* /certs read", "* /certs/web read", "web1 web2 web3: 1 of /certs"},
		{"below counts with above", "* /certs read\n* /certs/web read", "", "web1 web2 web3: 4 of /certs"},
		{"some keep a part", "* /certs read", "web1 /certs/web read", "web2 web3: 4 of /certs; web1: 1 of /certs"},
		{"everything", "* / read", "web3 / read", "web1 web2: 9 of /, 1 unseen"},
		{"all by name", "* /hosts/{self} rw", "", "web1 web2: 3 of /hosts/{self}"},
		{"one by name", "* /hosts/{self} rw", "web2 /hosts/web2 read\nweb3 /hosts/web3 read", "web1: 2 of /hosts/web1"},
		{"out of the group", "@g /certs/db read\ngroup @g web1 web2", "@g /certs/db read\ngroup @g web1", "web2: 1 of /certs/db"},
		{"what the agent may not read", "* /secret read", "", "web1 web2 web3: 1 of /secret, 1 unseen"},
		{"retired", "web2 /certs read", "web2 /certs read\nretired $web2 2026-01-01T00:00:00Z", "web2: 4 of /certs"},
		{"revoked", "web2 /top read", "web2 /top read\nrevoke $web2", "web2: 1 of /top"},
		{"certificate", "cn:grafana /top read", "", "cn:grafana: 1 of /top"},
		{"reserved", "web1 / read\nweb1 /.sys read", "web1 / read", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			before, after := policy(t, names+c.before), policy(t, names+c.after)
			if got := lossLines(readLossesOf(before, after, liveAt(before, after, paths))); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			want := c.want != "" || c.name == "nothing lives there" || c.name == "reserved"
			if takes, err := TakesReads(t.Context(), before, after); err != nil || takes != want {
				t.Errorf("TakesReads: %v, %v", takes, err)
			}
		})
	}
	t.Run("no member any more", func(t *testing.T) {
		before := policy(t, names+"* /top read")
		after := policy(t, strings.Replace(names, "@hosts peer", "web1 peer\nretired $web3 2026-01-01T00:00:00Z", 1)+"* /top read")
		got := lossLines(readLossesOf(before, after, liveAt(before, after, paths)))
		if want := "web3: 1 of /top; web2: 0 of "; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
	t.Run("no policy", func(t *testing.T) {
		p := policy(t, names+"* /top read")
		if got := readLossesOf(nil, p, liveAt(nil, p, paths)); len(got) > 0 {
			t.Errorf("the first policy takes %v", got)
		}
		if got := lossLines(readLossesOf(p, nil, liveAt(p, nil, paths))); got != "web1 web2 web3: 1 of /top" {
			t.Errorf("without any: %s", got)
		}
	})
}

func lossLines(losses []ReadLoss) string {
	var lines []string
	for _, l := range losses {
		line := fmt.Sprintf("%s: %d of %s", strings.Join(l.Who, " "), l.Paths, l.Prefix)
		if l.Unseen > 0 {
			line += fmt.Sprintf(", %d unseen", l.Unseen)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

// TestReadLossesEqualTheModel compares two random policies and asks the model who loses which path.
func TestReadLossesEqualTheModel(t *testing.T) {
	w := world{newRand(t)}
	total := 0
	for range 300 {
		linesBefore, linesAfter := w.lines(), w.lines()
		before, after := compileLines(t, linesBefore), compileLines(t, linesAfter)
		then, now := newModel(strings.Join(linesBefore, "\n")), newModel(strings.Join(linesAfter, "\n"))
		paths := make([]string, 20)
		want := 0
		for i := range paths {
			paths[i] = w.path()
			for alias := range then.keys {
				if then.now(alias, paths[i], "r") && !now.now(alias, paths[i], "r") {
					want++
				}
			}
		}
		got := 0
		losses := readLossesOf(before, after, liveAt(before, after, paths))
		for _, l := range losses {
			if hasSelf(l.Prefix) {
				got += l.Paths
			} else {
				got += l.Paths * len(l.Who)
			}
		}
		total += want
		if got != want {
			t.Fatalf("%d rights to read a path are lost, the model says %d: %s\n%s\n\n%s\n\n%q", got, want, lossLines(losses),
				strings.Join(linesBefore, "\n"), strings.Join(linesAfter, "\n"), paths)
		}
	}
	if total == 0 {
		t.Error("nobody ever lost anything")
	}
}

// TestAdmitTakesNothing is why a host is admitted without a look at what others would lose.
func TestAdmitTakesNothing(t *testing.T) {
	w := world{newRand(t)}
	admitted := 0
	for range 300 {
		lines := w.lines()
		text, err := Admit([]byte(strings.Join(lines, "\n")), fmt.Sprintf("identity h6 %s", key("h6")), w.of("", "@g"))
		if err != nil {
			continue // revoked, or no such group
		}
		admitted++
		before, after := compileLines(t, lines), compileLines(t, strings.Split(string(text), "\n"))
		var paths []string
		for range 20 {
			paths = append(paths, w.path())
		}
		if losses := readLossesOf(before, after, liveAt(before, after, paths)); len(losses) > 0 {
			t.Fatalf("%s\n%s", lossLines(losses), text)
		}
	}
	if admitted < 50 {
		t.Errorf("only %d of 300 texts took the host", admitted)
	}
}
