package mirror

import (
	"context"
	"io/fs"
	"os"
	"strings"
	"testing"

	"syncagent/internal/record"
)

const someKey = "-----BEGIN PRIVATE KEY-----\na2V5\n-----END PRIVATE KEY-----\n"

// eachPublisher runs a test in both modes that publish.
func eachPublisher(t *testing.T, test func(t *testing.T, b *bench)) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		t.Run(string(mode), func(t *testing.T) {
			b := pushBench(t, mode)
			b.opt.PreserveMode = true
			test(t, b)
		})
	}
}

// chmodAndPush publishes after a chmod, and requires that a second run writes nothing.
func (b *bench) chmodAndPush(rel string, mode fs.FileMode) {
	b.t.Helper()
	must(b.t, os.Chmod(b.path(rel), mode))
	b.push()
	before := len(b.src.log)
	b.push()
	if n := len(b.src.log) - before; n != 0 {
		b.t.Errorf("after chmod %04o %s, the second run makes %d changes", mode, rel, n)
	}
}

func TestValuesFollowTheirDirectory(t *testing.T) {
	eachPublisher(t, func(_ *testing.T, b *bench) {
		b.withMode("d/e/page", "1", 0o644)
		b.withMode("d/run", "1", 0o755)
		b.withMode("d/group", "1", 0o640)
		b.push()
		for _, dir := range []string{"d", "."} {
			b.chmodAndPush(dir, 0o750)
			b.expectStored("0750", map[string]uint16{"d/e/page": 0o640, "d/run": 0o750, "d/group": 0o640})
			b.chmodAndPush(dir, 0o700)
			b.withMode("d/e/page", "edited below "+dir, 0o644)
			b.withMode("d/new"+dir, "1", 0o644)
			b.push()
			b.expectStored("0700", map[string]uint16{"d/e/page": 0o600, "d/run": 0o700, "d/group": 0o600, "d/new" + dir: 0o600})
			b.chmodAndPush(dir, 0o755)
			b.expectStored("0755", map[string]uint16{"d/e/page": 0, "d/run": 0o755, "d/group": 0o640, "d/new" + dir: 0})
		}
	})
}

func TestRunningPublisherFollowsItsDirectories(t *testing.T) {
	eachPublisher(t, func(t *testing.T, b *bench) {
		b.withMode("d/page", "1", 0o644)
		b.push()
		m := b.twoWay()
		b.start(m)
		eventually(t, "the first pass", func() bool { return m.Status().State == StateOK })
		for _, dir := range []string{"d", "."} {
			for _, c := range []struct {
				dir  fs.FileMode
				want uint16
			}{{0o700, 0o600}, {0o755, 0}} {
				must(t, os.Chmod(b.path(dir), c.dir))
				eventually(t, "the value follows "+dir, func() bool {
					b.src.mu.Lock()
					defer b.src.mu.Unlock()
					return b.src.files["/p/d/page"].Mode == c.want
				})
			}
		}
	})
}

func TestOpenedDirectoryLeavesOtherPrivateValuesAlone(t *testing.T) {
	eachPublisher(t, func(t *testing.T, b *bench) {
		b.opt.Drift = map[Mode]Drift{ModePush: DriftKeep}[b.opt.Mode]
		for _, name := range []string{"page", "named", "chmod", "gains key"} {
			b.withMode("d/"+name, "1", 0o644)
		}
		b.withMode("d/own", "1", 0o600)
		b.withMode("d/key", someKey, 0o644)
		b.withMode("d/large key", strings.Repeat("\n", record.MaxInlineValue)+someKey, 0o644)
		b.chmodAndPush("d", 0o700)
		b.src.write(putMode("/p/d/named", "1", 0o600))
		b.chmodAndPush("d/chmod", 0o640)
		b.withMode("d/gains key", someKey, 0o644)
		b.chmodAndPush("d", 0o755)
		b.expectStored("in the end", map[string]uint16{
			"d/page": 0, "d/named": 0o600, "d/chmod": 0o640, "d/own": 0o600, "d/key": 0o600, "d/large key": 0o600, "d/gains key": 0o600,
		})
	})
}

// That is so after an upgrade, too.
func TestNoValueOpensWithoutTheRecord(t *testing.T) {
	eachPublisher(t, func(t *testing.T, b *bench) {
		b.withMode("d/page", "1", 0o644)
		b.chmodAndPush("d", 0o700)
		must(t, b.mirror().state().RemoveFile(closedFile))
		b.push()
		b.chmodAndPush("d", 0o755)
		b.expectStored("in the end", map[string]uint16{"d/page": 0o600})
	})
}

func TestNoOtherHostOpensAValue(t *testing.T) {
	t.Parallel()
	closer, other := pushBench(t, ModeBoth), pushBench(t, ModeBoth)
	other.src = closer.src
	closer.withMode("d/page", "1", 0o644)
	closer.push()
	other.push()
	closer.chmodAndPush("d", 0o700)
	other.push()
	other.chmodAndPush("d", 0o700)
	other.chmodAndPush("d", 0o755)
	other.expectMode("while it is closed", "d/page", 0o600)
	closer.chmodAndPush("d", 0o755)
	other.push()
	other.expectMode("in the end", "d/page", 0o644)
}

// keepingSource is a source whose deleted paths have modes.
type keepingSource struct {
	*fakeSource
	kept map[string]uint16
}

func (s keepingSource) KeptModes(context.Context, []string) (map[string]uint16, error) {
	return s.kept, nil
}

func TestOpenedDirectoryRestoresTheModeOfADeletedValue(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	source := keepingSource{b.src, map[string]uint16{"/p/d/new": 0, "/p/d/script": 0o755, "/p/d/private": 0o600}}
	for _, name := range []string{"new", "script", "private", "unknown"} {
		b.withMode("d/"+name, "1", 0o644)
	}
	for _, mode := range []fs.FileMode{0o700, 0o755} {
		must(t, os.Chmod(b.path("d"), mode))
		m := b.twoWay()
		m.sink = source
		must(t, m.Once(t.Context()))
	}
	b.expectStored("in the end", map[string]uint16{"d/new": 0, "d/script": 0o755, "d/private": 0o600, "d/unknown": 0o600})
}
