package lives

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// The judge of this test knows what ann has typed, and who can read her files and those of bob's mirror. Real programs make the
// sources, under a real umask.

// The bits by which other users than the owner read a file.
const (
	groupReads  fs.FileMode = 0o040
	othersReads fs.FileMode = 0o004
)

const madeUpKey = "\n-----BEGIN PRIVATE KEY-----\nmadeup\n"

var sideNames = []string{"a", "b", "run", "x/a"}

// mirrored is a file on bob.
type mirrored struct {
	content string
	readers fs.FileMode
}

// sideStep is a command, and what it writes.
type sideStep struct {
	args    []string
	sources map[string]mirrored // by name: the content, and who can read it at the source
	narrows bool                // the manual says that a stricter source narrows a private path
}

// sideTrial rewrites the files below one prefix in all the ways that there are.
type sideTrial struct {
	*deployers
	rand   *rand.Rand
	umask  string
	prefix string
	files  map[string]mirrored // by name, as bob has last had them, even if they are deleted
	times  []time.Time         // after each step
	pasts  []map[string]mirrored
	made   int // contents and directories so far
}

// sh runs a script in a new directory that everybody may enter, and returns that.
func (s *sideTrial) sh(script string) string {
	s.made++
	dir := filepath.Join(s.dir, fmt.Sprint("work", s.made))
	must(s.t, os.Mkdir(dir, 0o700))
	must(s.t, os.Chmod(dir, 0o755))
	sh := exec.Command("sh", "-ec", "umask "+s.umask+"\n"+script)
	sh.Dir, sh.Env = dir, append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
	if out, err := sh.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return dir
}

// content returns a text that occurs once, and may have a key.
func (s *sideTrial) content() string {
	s.made++
	if s.rand.IntN(12) == 0 {
		return fmt.Sprint(s.made, madeUpKey)
	}
	return fmt.Sprint(s.made)
}

// fill returns a script that writes some files into the directory src.
func (s *sideTrial) fill() string {
	script := "mkdir -p src/x\n"
	for _, name := range sideNames {
		if name == "run" || s.rand.IntN(3) > 0 {
			script += fmt.Sprintf("printf %%s '%s' >src/%s\n", s.content(), name)
		}
	}
	return script + "chmod +x src/run\n"
}

// read returns the files below a directory. Its own mode does not count.
func (s *sideTrial) read(top string) map[string]mirrored {
	files := map[string]mirrored{}
	for _, name := range sideNames {
		content, err := os.ReadFile(filepath.Join(top, name))
		if err != nil {
			continue
		}
		f := mirrored{content: string(content)}
		for _, class := range []fs.FileMode{groupReads, othersReads} {
			enters := filepath.Dir(name) == "." || othersMay(s.t, filepath.Join(top, filepath.Dir(name)), class>>2)
			if enters && othersMay(s.t, filepath.Join(top, name), class) {
				f.readers |= class
			}
		}
		files[name] = f
	}
	return files
}

func (s *sideTrial) anyName() string { return sideNames[s.rand.IntN(len(sideNames))] }

// next returns a random step without flags.
func (s *sideTrial) next() sideStep {
	const commit = "git init -q src; git -C src add .; git -C src -c user.name=a -c user.email=a@example.com commit -qm one\n"
	imports := func(script, input, files string) sideStep {
		dir := s.sh(script)
		return sideStep{[]string{"import", dir + "/" + input, s.prefix}, s.read(dir + "/" + files), true}
	}
	name := s.anyName()
	switch s.rand.IntN(12) {
	case 0:
		return imports(s.fill(), "src", "src")
	case 1:
		return imports("mv $(mktemp -d -p .) src\n"+s.fill(), "src", "src")
	case 2:
		return imports(s.fill()+"tar -C src -cf files.tar .", "files.tar", "src")
	case 3:
		return imports(s.fill()+commit+"git clone -q src checkout", "checkout", "checkout")
	case 4:
		return imports(s.fill()+commit+"git -C src archive HEAD >files.tar; chmod -R a+rX src", "files.tar", "src")
	case 5:
		step := imports(s.fill()+commit+"git clone -q src checkout", "checkout", "checkout")
		step.args = []string{"apply", step.args[1]}
		return step
	case 6, 7:
		create := []string{"mv $(mktemp -p .) file; ", ""}[s.rand.IntN(2)]
		dir := s.sh(fmt.Sprintf("%sprintf %%s '%s' >file; cp -p file a", create, s.content()))
		return sideStep{args: []string{"put", s.prefix + "/" + name, "@" + dir + "/file"}, sources: map[string]mirrored{name: s.read(dir)["a"]}}
	case 8:
		mode := []fs.FileMode{0o600, 0o640, 0o644, 0o755}[s.rand.IntN(4)]
		source := mirrored{strings.TrimSuffix(s.content(), madeUpKey), mode & (groupReads | othersReads)}
		s.ann.run("put", "/source", source.content, "--mode", fmt.Sprintf("%04o", mode))
		verb := []string{"cp", "mv"}[s.rand.IntN(2)]
		return sideStep{[]string{verb, "-f", "/source", s.prefix + "/" + name}, map[string]mirrored{name: source}, true}
	case 9:
		dir := s.sh(s.fill())
		return sideStep{[]string{"rollout", "start", s.prefix, "-y", "--from", dir + "/src"}, s.read(dir + "/src"), true}
	case 10:
		return sideStep{args: []string{"edit", s.prefix + "/" + name}, sources: map[string]mirrored{name: {"edited", groupReads | othersReads}}}
	}
	back := max(0, len(s.times)-1-s.rand.IntN(6)) // the store keeps only the last versions
	return sideStep{[]string{"restore", s.prefix, "-y", "--at", cli.FormatAt(s.times[back])}, s.pasts[back], true}
}

// withFlag returns the arguments of a step with no flag, "keep" or "private".
func (s *sideTrial) withFlag(step sideStep, flag string) []string {
	if step.args[0] != "apply" {
		return append(step.args, map[string][]string{"keep": {"--mode", "keep"}, "private": {"--make-private"}}[flag]...)
	}
	setting := map[string]string{"keep": ", mode: keep", "private": ", make_private: true"}[flag]
	text := fmt.Sprintf("directories: [{dir: %s, prefix: %s, yes: true%s}]", step.args[1], s.prefix, setting)
	return []string{"apply", s.sh("echo '"+text+"' >deploy.yaml") + "/deploy.yaml"}
}

// mirror brings bob's files up to date, and returns them.
func (s *sideTrial) mirror() map[string]mirrored {
	s.agree(s.hosts...)
	out := filepath.Join(s.dir, "out")
	s.bob.run("mirror", s.prefix, out, "--once", "--state-dir", out+".state")
	now := s.read(out)
	time.Sleep(2 * time.Second)
	s.times, s.pasts = append(s.times, time.Now()), append(s.pasts, now)
	time.Sleep(2 * time.Second)
	return now
}

// judge compares the files after a step with those before it.
func (s *sideTrial) judge(step sideStep, flag string, r result, now map[string]mirrored) {
	fail := func(name, fault string) {
		s.t.Errorf("%s %s: it was %+v, its source is %+v, and it is %+v after %v", name, fault, s.files[name], step.sources[name], now[name], r)
	}
	mayRefuse := false
	for name, source := range step.sources {
		was, existed := s.files[name]
		hasKey, wasPublic := strings.Contains(source.content, madeUpKey), was.readers&othersReads != 0
		isSecret := hasKey || (source.readers&othersReads == 0 && flag != "keep")
		mayRefuse = mayRefuse || (isSecret && wasPublic) || (!existed && flag != "keep")
		if r.code == cli.ExitPrecondition {
			continue
		}
		is := now[name]
		isPublic, lost := is.readers&othersReads != 0, was.readers&^is.readers
		mayNarrow := step.narrows && !wasPublic && lost&source.readers == 0 && (flag != "keep" || step.args[0] == "restore")
		switch {
		case is.content != source.content:
			fail(name, "is not written")
		case isSecret && isPublic && is.content != was.content:
			fail(name, "shows a secret to everybody")
		case !existed && !isSecret && !isPublic && flag != "private":
			fail(name, "is new, and private without a reason")
		case existed && is.readers&^was.readers != 0:
			fail(name, "has gained readers")
		case lost != 0 && !mayNarrow && (flag != "private" || !isSecret):
			fail(name, "has lost readers")
		}
	}
	switch {
	case r.code == cli.ExitOK, r.code == cli.ExitPartly && step.args[0] == "restore":
	case r.code != cli.ExitPrecondition || !mayRefuse || flag == "private":
		s.t.Errorf("nothing is wrong with %v", r)
	case fmt.Sprint(now) != fmt.Sprint(s.pasts[len(s.pasts)-2]):
		s.t.Errorf("files have changed, although the command was refused: %v", r)
	}
}

func TestOnlyAFlagChangesWhoReadsAFile(t *testing.T) {
	t.Setenv("VISUAL", "printf edited >")
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	seed := testkit.Seed(t)
	for n, umask := range []string{"002", "022", "027", "077"} {
		t.Run(umask, func(t *testing.T) {
			t.Parallel()
			withDeployers(t, "drift: restore", func(d *deployers) { // a rollout needs running mirrors
				s := &sideTrial{deployers: d, rand: rand.New(rand.NewPCG(seed, uint64(n))), umask: umask, prefix: "/app", files: map[string]mirrored{}}
				s.ann.run("put", s.prefix+"/stays", "so that the mirror is never empty")
				s.mirror()
				for range 40 {
					s.step()
				}
			})
		})
	}
}

// step runs and judges one command. Sometimes ann names a mode first, so that paths of both sides meet all sources.
func (s *sideTrial) step() {
	if s.rand.IntN(3) == 0 {
		mode := []string{"default", "default", "0755", "0600", "0640"}[s.rand.IntN(5)]
		s.ann.run("put", s.prefix+"/"+s.anyName(), strings.TrimSuffix(s.content(), madeUpKey), "--mode", mode)
		maps.Copy(s.files, s.mirror())
	}
	step, flag := s.next(), []string{"", "", "", "keep", "private"}[s.rand.IntN(5)]
	if step.args[0] == "edit" { // it has no source, and so no flag for one
		flag = ""
	}
	r := s.ann.try(s.withFlag(step, flag)...)
	now := s.mirror()
	s.judge(step, flag, r, now)
	maps.Copy(s.files, now)
}
