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
func upgrade(h *process.Host) { restartWith(h, process.Program) }

func restartWith(h *process.Host, program string) {
	h.Stop()
	h.Program = program
	h.Start()
}

// withProgram returns a host whose commands are those of a program, whichever its agent runs.
func withProgram(h *process.Host, program string) *process.Host {
	other := *h
	other.Program = program
	return &other
}

// TestUpgradeOneHostAtATime goes through an upgrade as docs/install.md describes it: a network made and run by an earlier
// version, whose hosts change to this one by one, and one of which then goes back. After each step everything works between all hosts.
func TestUpgradeOneHostAtATime(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	dirs := map[*process.Host]string{}
	for _, h := range f.Hosts {
		dirs[h] = mirror(h, "/files", trigger(h, "/files", "cat $SYNCAGENT_DIR/round"))
	}
	f.StartWith(process.Everything)
	a, b, c := f.Hosts[0], f.Hosts[1], f.Hosts[2]
	older, newer := a.Program, process.Program
	for round, step := range []struct {
		name    string
		host    *process.Host
		program string
	}{{"before", a, older}, {"b", b, newer}, {"a", a, newer}, {"c", c, newer}, {"b_back", b, older}} {
		if step.host.Program != step.program {
			restartWith(step.host, step.program)
		}
		t.Run(fmt.Sprintf("%d_%s", round, step.name), func(t *testing.T) {
			f.Connect()
			writesArrive(t, f, round)
			filesFollow(t, f, dirs, round)
			cutHeals(t, f, round)
			rightsFollow(t, f, round)
			questionsAreAnswered(t, f, round)
			commandsAskOtherRelease(f, round, older)
			largeValuesArrive(t, f, round)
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

// questionsAreAnswered asks all others on each host: whether they have a write, what they show, and how they are.
func questionsAreAnswered(t *testing.T, f *process.Fleet, round int) {
	timeout := process.Patience.String()
	for i, h := range f.Hosts {
		h.Must("put", "/files/wait", fmt.Sprint(h.Name, round), "--wait", "all", "--timeout", timeout)
		h.Must("doctor", f.Hosts[(i+1)%len(f.Hosts)].Name, "--timeout", timeout)
		if out, _, _ := h.Run("hosts", "-o", "json"); !strings.Contains(out, `"version"`) || strings.Contains(out, "too_old") {
			t.Errorf("%s does not accept the release of every host:\n%s", h.Name, out)
		}
		f.Converge()
	}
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

// commandsAskOtherRelease holds that the commands of each release work with the agents of the other.
func commandsAskOtherRelease(f *process.Fleet, round int, older string) {
	for _, h := range f.Hosts {
		other := withProgram(h, older)
		if h.Program == older {
			other = withProgram(h, process.Program)
		}
		path := fmt.Sprintf("/round%d/%s", round, h.Name)
		for _, args := range [][]string{
			{"ls", "/", "-o", "json"}, {"ls", "--count", "/"}, {"get", path}, {"history", path}, {"status"}, {"peers"}, {"acl", "show"},
			{"hosts", path}, {"export", "/", "-"}, {"mirror", "/files", filepath.Join(h.Dir, "once"), "--once"}, {"put", path, "by the other release"},
		} {
			other.Must(args...)
		}
	}
}
