package main

import (
	"bufio"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/text/shell"
)

const (
	hot       = "a" // the value below /m that changes, and its file
	valueSize = 2048
	fileDirs  = 100
	// listTemplate prints all values below /m, the hot one first.
	listTemplate = `{{ range ls "m" }}{{ .Value }} {{ .Key }}` + "\n{{ end }}"
	// changeGap lets the hosts finish what follows a change, so that it does not count for the next one.
	changeGap = 50 * time.Millisecond
)

// certificate returns a value with this first line that compresses as a certificate does.
func certificate(line string) string {
	random := make([]byte, valueSize)
	_, _ = rand.Read(random) // it never fails
	return (line + "\n" + base64.StdEncoding.EncodeToString(random))[:valueSize]
}

func fileDir(i int) string { return fmt.Sprintf("d%02d", i%fileDirs) }

// manyFiles returns values by their names below /m.
func manyFiles(count int) map[string]string {
	files := map[string]string{}
	for i := range count {
		files[fmt.Sprintf("%s/f%05d", fileDir(i), i)] = certificate(fmt.Sprint(i))
	}
	return files
}

// addresses returns values for listTemplate.
func addresses(count int) map[string]string {
	values := map[string]string{}
	for i := range count {
		values[addressName(i)] = address(i)
	}
	return values
}

func addressName(i int) string { return fmt.Sprintf("k%05d", i) }
func address(i int) string     { return fmt.Sprintf("10.0.%d.%d:8080", i/250, i%250) }

// changer changes the hot value, and learns from the commands of the hosts when they have seen that. All systems run the same
// command, which writes the first word of the file to a pipe.
type changer struct {
	put     func(word string) error // writes a value that begins with the word
	prepare func()                  // for the next put, before its time counts
	pipe    string
	reports chan report
	count   int
}

// report is one run of a command.
type report struct {
	file, word string
	at         time.Time
}

func newChanger(dir string, put func(word string) error) *changer {
	c := &changer{put: put, prepare: func() {}, pipe: filepath.Join(dir, "commands"), reports: make(chan report, 1024)}
	check(syscall.Mkfifo(c.pipe, 0o600))
	pipe, err := os.OpenFile(c.pipe, os.O_RDWR, 0) // so it does not end between two commands
	check(err)
	measured.Cleanup(func() { _ = pipe.Close() })
	go func() {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			word, file, _ := strings.Cut(lines.Text(), " ")
			c.reports <- report{file, word, time.Now()}
		}
	}()
	return c
}

// command returns the line for the shell of a host that keeps its files in dir.
func (c *changer) command(dir string) string {
	return fmt.Sprintf(`read -r word rest < %[1]s; echo "$word" %[1]s > %s`, shell.Quote(filepath.Join(dir, hot)), shell.Quote(c.pipe))
}

// write makes a change.
func (c *changer) write() {
	c.count++
	check(c.put(c.word()))
}

func (c *changer) word() string { return fmt.Sprint("v", c.count) }

// await returns when the last of so many hosts ran its command after the last change.
func (c *changer) await(hosts int) (last time.Time) {
	late := time.After(2 * time.Minute)
	for seen := map[string]bool{}; len(seen) < hosts; {
		select {
		case r := <-c.reports:
			if r.word == c.word() && !seen[r.file] {
				seen[r.file], last = true, r.at
			}
		case <-late:
			measured.Fatalf("only %d of %d hosts ran their command after change %d", len(seen), hosts, c.count)
		}
	}
	return last
}

// median returns the milliseconds from the call of a put until the hosts with these processes have run their commands.
func (c *changer) median(pids []int, changes int) float64 {
	took, _ := c.measure(pids, changes)
	return took
}

// measure is median, and also returns the milliseconds of processor time of a host for a change, without its command. A first change does
// not count: it waits for hosts that are still starting.
func (c *changer) measure(pids []int, changes int) (median, processor float64) {
	c.prepare()
	c.write()
	c.await(len(pids))
	awaitQuiet(pids)
	flushDisk(filepath.Dir(c.pipe))
	before, _ := scheduled(pids)
	var took []time.Duration
	for range max(changes, 1) {
		c.prepare()
		time.Sleep(changeGap)
		began := time.Now()
		c.write()
		took = append(took, c.await(len(pids)).Sub(began))
	}
	after, _ := scheduled(pids)
	return medianMilliseconds(took), milliseconds(after-before) / float64(len(took)*len(pids))
}

// awaitQuiet waits until processes have ended their earlier work, such as connecting to each other, but at most five seconds.
func awaitQuiet(pids []int) {
	const look, busyShare = 200 * time.Millisecond, 40 // a process that runs for more than one part in so many is busy
	for range 25 {
		before, _ := scheduled(pids)
		time.Sleep(look)
		after, _ := scheduled(pids)
		if after-before < look*time.Duration(len(pids))/busyShare {
			return
		}
	}
}

func medianMilliseconds(took []time.Duration) float64 {
	slices.Sort(took)
	return milliseconds(took[len(took)/2])
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// flushDisk writes what earlier work has left for the disk of a directory.
func flushDisk(dir string) {
	f, err := os.Open(dir)
	check(err)
	defer f.Close() //nolint:errcheck // opened for reading
	check(unix.Syncfs(int(f.Fd())))
}

// atRest returns the milliseconds of processor time and the wake-ups that each of some processes has in a second.
func atRest(pids []int, period time.Duration) (processor, wakes float64) {
	time.Sleep(period / 2) // for the end of earlier work
	ranBefore, wokeBefore := scheduled(pids)
	time.Sleep(period)
	ran, woke := scheduled(pids)
	each := period.Seconds() * float64(len(pids))
	return milliseconds(ran-ranBefore) / each, float64(woke-wokeBefore) / each
}

// scheduled returns how long the threads of processes have run, and how often they have gone to sleep.
func scheduled(pids []int) (ran time.Duration, slept int64) {
	for _, pid := range pids {
		var used unix.Timespec
		check(unix.ClockGettime(int32(^pid<<3|2), &used)) // the clock of clock_getcpuclockid(3)
		ran += time.Duration(used.Nano())
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		check(err)
		for _, file := range threads {
			status, _ := os.ReadFile(file) // a thread that has ended counts nothing
			_, rest, _ := strings.Cut(string(status), "\nvoluntary_ctxt_switches:")
			var n int64
			_, _ = fmt.Sscan(rest, &n)
			slept += n
		}
	}
	return ran, slept
}

// check fails the measurement after an error.
func check(err error) {
	if err != nil {
		measured.Fatal(err)
	}
}
