package e2e

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/test/process"
)

var previous = flag.String("previous", "", "the program of an earlier version, for the tests of upgrades")

// previousFleet returns a network of three hosts that the earlier program has made. Nothing runs yet.
func previousFleet(t *testing.T) *process.Fleet {
	t.Helper()
	if *previous == "" {
		t.Skip("needs the program of an earlier version: -previous FILE")
	}
	older, err := filepath.Abs(*previous)
	if err != nil {
		t.Fatal(err)
	}
	hosts := process.NewHosts(t, "a", "b", "c")
	for _, h := range hosts {
		h.Program = older
	}
	return process.Join(t, hosts...)
}

// upgrade restarts the agent of a host with this program.
func upgrade(h *process.Host) {
	h.Stop()
	h.Program = process.Program
	h.Start()
}

// TestUpgradeOneHostAtATime goes through an upgrade as docs/install.md describes it: a network made and run by an earlier
// version, whose hosts change to this one by one. After each step everything that both versions know works between
// all hosts, and what one of them does not know ends with words.
func TestUpgradeOneHostAtATime(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	dirs := map[*process.Host]string{}
	for _, h := range f.Hosts {
		dirs[h] = mirror(h, "/files", trigger(h, "/files", "cat $SYNCAGENT_DIR/round"))
	}
	f.StartWith(process.Everything)
	large := knowsLargeValues(f.Hosts[0])
	for round, upgraded := range []string{"nobody", "b", "a", "c"} {
		for _, h := range f.Hosts {
			if h.Name == upgraded {
				upgrade(h)
			}
		}
		last := round == len(f.Hosts)
		t.Run(fmt.Sprintf("%d_%s", round, upgraded), func(t *testing.T) {
			f.Connect()
			writesArrive(t, f, round)
			filesFollow(t, f, dirs, round)
			cutHeals(t, f, round)
			rightsFollow(t, f, round)
			questionsEnd(t, f, round, last)
			newCommandsAskOlderAgents(t, f, round)
			if large || last {
				largeValuesArrive(t, f, round)
			}
		})
		if t.Failed() {
			return
		}
	}
}

// writesArrive has every host put, batch, overwrite and remove, and every host see it in a watch and in a list.
func writesArrive(t *testing.T, f *process.Fleet, round int) {
	prefix := fmt.Sprintf("/round%d", round)
	watches := map[*process.Host]*json.Decoder{}
	for _, h := range f.Hosts {
		_, out := h.Background("watch", prefix, "-o", "json")
		watches[h] = json.NewDecoder(out)
	}
	for _, h := range f.Hosts {
		h.Must("put", prefix+"/"+h.Name, "first")
		h.MustPut(prefix+"/"+h.Name, "by the API")
		h.MustBatch(map[string]string{prefix + "/batch/" + h.Name: "1", prefix + "/batch/2" + h.Name: "2"})
		h.Must("rm", prefix+"/batch/2"+h.Name)
		h.Must("put", prefix+"/last/"+h.Name, "last")
	}
	f.Converge()
	for _, h := range f.Hosts {
		values := h.MustList(prefix)
		for _, other := range f.Hosts {
			if values[prefix+"/"+other.Name] != "by the API" || values[prefix+"/batch/"+other.Name] != "1" {
				t.Errorf("%s shows %v", h.Name, values)
			}
		}
		if got := h.Must("get", prefix+"/"+f.Hosts[0].Name); got != "by the API" {
			t.Errorf("%s gets %q", h.Name, got)
		}
		for left := len(f.Hosts); left > 0; {
			var e struct{ Type, Path string }
			if err := watches[h].Decode(&e); err != nil {
				t.Fatalf("%s: watch: %v", h.Name, err)
			}
			if e.Type == "put" && strings.HasPrefix(e.Path, prefix+"/last/") {
				left--
			}
		}
	}
}

// filesFollow changes a mirrored value on each host, and waits for the files and the trigger of all.
func filesFollow(t *testing.T, f *process.Fleet, dirs map[*process.Host]string, round int) {
	for _, writer := range f.Hosts {
		want := fmt.Sprintf("%d by %s", round, writer.Name)
		writer.MustPut("/files/round", want+"\n")
		for _, h := range f.Hosts {
			process.Eventually(t, func() error {
				got, err := os.ReadFile(filepath.Join(dirs[h], "round"))
				if lines := triggered(h); err != nil || string(got) != want+"\n" || lines[len(lines)-1] != want {
					return fmt.Errorf("%s: file %q, trigger %q, want %q, %w", h.Name, got, lines[len(lines)-1], want, err)
				}
				return nil
			})
		}
	}
}

// cutHeals cuts off each host in turn, by a pause and by a stop, while all write.
func cutHeals(t *testing.T, f *process.Fleet, round int) {
	for i, away := range f.Hosts {
		other := f.Hosts[(i+1)%len(f.Hosts)]
		path := fmt.Sprintf("/cut/%d/%s", round, away.Name)
		away.Must("peers", "pause")
		away.MustPut(path+"/alone", "here")
		other.MustPut(path+"/who", "other")
		nextMillisecond(t)
		away.MustPut(path+"/who", "away")
		away.Must("peers", "resume")
		f.Converge()
		away.Stop()
		for n := range 50 {
			other.MustPut(fmt.Sprintf("%s/%d", path, n), "x")
		}
		away.Start()
		f.Connect()
		f.Converge()
		for _, h := range f.Hosts {
			if values := h.MustList(path); values[path+"/who"] != "away" || len(values) != 52 {
				t.Errorf("%s shows %q and %d paths of the cut of %s", h.Name, values[path+"/who"], len(values), away.Name)
			}
		}
	}
}

// rightsFollow takes the right to read a prefix from the last host, and gives it back.
func rightsFollow(t *testing.T, f *process.Fleet, round int) {
	last := f.Hosts[len(f.Hosts)-1]
	secret := fmt.Sprintf("/secret/%d", round)
	f.Hosts[0].MustPut(secret, "hidden")
	f.Converge()
	f.Apply("@hosts /files rw", "@hosts /cut rw", "a / rw", "b / rw")
	process.Eventually(t, func() error {
		if out, _, code := last.Run("get", secret); code == 0 {
			return fmt.Errorf("%s still reads %q", last.Name, out)
		}
		return nil
	})
	f.Hosts[1].MustPut(secret, "changed")
	f.Apply(process.Everything)
	for _, h := range f.Hosts {
		process.Eventually(t, func() error { return h.Shows(secret, "changed") })
	}
	f.Converge()
}

// questionsEnd asks all others on each host: whether they have a write, and what they show. An older program may not know
// the question; then the host that asks gets an error, in time.
func questionsEnd(t *testing.T, f *process.Fleet, round int, all bool) {
	timeout := "3s" // an older program may let the question wait for as long
	if all {
		timeout = process.Patience.String()
	}
	for i, h := range f.Hosts {
		peer := f.Hosts[(i+1)%len(f.Hosts)].Name
		for _, args := range [][]string{
			{"put", "/files/wait", fmt.Sprint(h.Name, round), "--wait", "all", "--timeout", timeout},
			{"doctor", peer, "--timeout", timeout},
		} {
			out, errs, code := h.Run(args...)
			switch {
			case code == 0:
			case all || !strings.Contains(errs, "syncagent: error:"):
				t.Errorf("%s: %v: exit code %d\n%s%s", h.Name, args, code, out, errs)
			default:
				t.Logf("%s, round %d: %v: exit code %d\n%s%s", h.Name, round, args, code, out, errs)
			}
		}
		f.Converge()
	}
}

// knowsLargeValues reports whether the program of a host takes values that travel in chunks.
func knowsLargeValues(h *process.Host) bool {
	file := filepath.Join(h.Dir, "large")
	if err := os.WriteFile(file, make([]byte, 300<<10), 0o600); err != nil {
		h.T.Fatal(err)
	}
	_, _, code := h.Run("put", "/large/known", "@"+file)
	return code == 0
}

// largeValuesArrive writes a value that travels in chunks on each host, and waits for all to have it.
func largeValuesArrive(t *testing.T, f *process.Fleet, round int) {
	value := bytes.Repeat([]byte{byte('a' + round)}, 600<<10)
	for _, writer := range f.Hosts {
		file := filepath.Join(writer.Dir, "large")
		if err := os.WriteFile(file, value, 0o600); err != nil {
			t.Fatal(err)
		}
		path := fmt.Sprintf("/large/%d/%s", round, writer.Name)
		writer.Must("put", path, "@"+file)
		for _, h := range f.Hosts {
			process.Eventually(t, func() error {
				if out, errs, code := h.Run("get", path); code != 0 || out != string(value) {
					return fmt.Errorf("%s: get %s: %d bytes, exit code %d, %s", h.Name, path, len(out), code, errs)
				}
				return nil
			})
		}
	}
}

// newCommandsAskOlderAgents holds that the commands of this version, which may be installed first, work with agents that still run.
func newCommandsAskOlderAgents(t *testing.T, f *process.Fleet, round int) {
	for _, h := range f.Hosts {
		if h.Program == process.Program {
			continue
		}
		newer := *h
		newer.Program = process.Program
		path := fmt.Sprintf("/round%d/%s", round, h.Name)
		for _, args := range [][]string{
			{"ls", "/", "-o", "json"}, {"ls", "--count", "/"}, {"get", path}, {"history", path}, {"status"}, {"peers"}, {"acl", "show"},
			{"hosts", path}, {"export", "/", "-"}, {"mirror", "/files", filepath.Join(h.Dir, "once"), "--once"}, {"put", path, "by the newer command"},
		} {
			newer.Must(args...)
		}
	}
}
