package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// tick is the resolution of the logbook's clock.
const tick = 250 * time.Millisecond

// logbook is one file to which the applications and the operator append what they do, so it has everything in its order.
// Its directory lies outside of all hosts, and also has the applications' script, state and clock.
type logbook struct {
	t     *testing.T
	dir   string
	file  *os.File
	began time.Time

	mu   sync.Mutex
	runs []appRun // those in the first bytes of the file
	read int64    // how many bytes
}

// appRun is one run of a command of an application.
type appRun struct {
	at      time.Duration
	app     string
	command string // check, restart or probe
	result  string // passed or failed; for a probe also early
	words   []string
}

func (r appRun) passed() bool     { return r.result == "passed" }
func (r appRun) has(w *word) bool { return slices.Contains(r.words, w.String()) }
func (r appRun) String() string   { return fmt.Sprintf("the %s of %s at %v", r.command, r.app, r.at) }

func newLogbook(t *testing.T, dir string) *logbook {
	must(t, os.Mkdir(dir, 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "app.sh"), []byte(appScript), 0o600))
	file, err := os.OpenFile(filepath.Join(dir, "record"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	must(t, err)
	clock, err := os.Create(filepath.Join(dir, "clock"))
	must(t, err)
	b := &logbook{t: t, dir: dir, file: file, began: time.Now()}
	go b.showTime(clock)
	t.Cleanup(func() { must(t, file.Close()) })
	return b
}

// showTime keeps the virtual time in a file, in milliseconds, since a shell sees only the real one.
func (b *logbook) showTime(clock *os.File) {
	defer clock.Close() //nolint:errcheck // nobody reads it any more
	for b.t.Context().Err() == nil {
		_, err := clock.WriteAt(fmt.Appendln(nil, b.now().Milliseconds()), 0)
		if err != nil {
			b.t.Error(err)
		}
		time.Sleep(tick)
	}
}

func (b *logbook) now() time.Duration { return time.Since(b.began).Truncate(tick) }

// note records what the operator does or sees.
func (b *logbook) note(format string, args ...any) {
	var text strings.Builder
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		fmt.Fprintln(&text, b.now().Milliseconds(), "#", strings.TrimRight(line, "\n"))
	}
	_, err := b.file.WriteString(text.String())
	if err != nil {
		b.t.Error(err)
	}
}

// from returns the whole lines after so many bytes.
func (b *logbook) from(offset int64) string {
	info, err := b.file.Stat()
	must(b.t, err)
	text := make([]byte, info.Size()-offset)
	_, err = b.file.ReadAt(text, offset)
	must(b.t, err)
	return string(text[:strings.LastIndexByte(string(text), '\n')+1])
}

// all returns the runs of all commands so far.
func (b *logbook) all() []appRun {
	b.mu.Lock()
	defer b.mu.Unlock()
	for line := range strings.Lines(b.from(b.read)) {
		b.read += int64(len(line))
		fields := strings.Fields(line)
		if fields[1] == "#" {
			continue
		}
		ms, err := strconv.Atoi(fields[0])
		must(b.t, err)
		slices.Sort(fields[4:])
		b.runs = append(b.runs, appRun{time.Duration(ms) * time.Millisecond, fields[1], fields[2], fields[3], fields[4:]})
	}
	return b.runs
}

// lastRun returns the last run of a command of an app among some runs. Its command is empty if there is none.
func lastRun(runs []appRun, a *app, command string) appRun {
	name := a.String()
	for _, r := range slices.Backward(runs) {
		if r.app == name && r.command == command {
			return r
		}
	}
	return appRun{}
}

// String returns the whole history, with the time in seconds. It leaves out a run that only repeats the last one of its app.
func (b *logbook) String() string {
	var text strings.Builder
	last := map[string]string{}
	for line := range strings.Lines(b.from(0)) {
		stamp, rest, _ := strings.Cut(line, " ")
		who, _, _ := strings.Cut(rest, " ")
		if who == "#" || last[who] != rest {
			ms, _ := strconv.Atoi(stamp) // all has checked it
			fmt.Fprintf(&text, "%7.2f %s", float64(ms)/1000, rest)
		}
		last[who] = rest
	}
	return text.String()
}
