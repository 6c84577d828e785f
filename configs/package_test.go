package configs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// TestPackages builds each kind of package of a stand-in for the program, twice, and looks into it.
func TestPackages(t *testing.T) {
	for kind, p := range map[string]struct {
		tools []string
		file  string
		list  func(file string) []string // prints mode, owner and path of what is in it
		rows  []string
		not   string
	}{
		"deb": {
			tools: []string{"dpkg-deb"}, file: "syncagent_1.2.3_arm64.deb",
			list: func(file string) []string { return []string{"dpkg-deb", "--contents", file} },
			rows: []string{`-rwxr-xr-x root/root .* \./usr/bin/syncagent\n`, `/usr/share/zsh/vendor-completions/_syncagent\n`, `/changelog.gz\n`},
			not:  "/etc/syncagent/syncagent.yaml",
		},
		"rpm": {
			tools: []string{"rpmbuild", "rpm"}, file: "syncagent-1.2.3-1.aarch64.rpm",
			list: func(file string) []string { return []string{"rpm", "-qplv", file} },
			rows: []string{`-rwxr-xr-x +1 root +root .* /usr/bin/syncagent\n`, `-rw------- +1 root +root .* /etc/syncagent/syncagent.yaml\n`, `/usr/share/zsh/site-functions/_syncagent\n`},
		},
		"tar": {
			tools: []string{"tar", "gzip"}, file: "syncagent-1.2.3-linux-arm64.tar.gz",
			list: func(file string) []string { return []string{"tar", "--numeric-owner", "-tvf", file} },
			rows: []string{`-rwxr-xr-x 0/0 .* \./usr/bin/syncagent\n`, `\./etc/syncagent/\.gitignore\n`},
			not:  "/etc/syncagent/syncagent.yaml", // unpacked over a host, it would replace the host's own
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			for _, tool := range append(p.tools, "sh", "git") {
				if _, err := exec.LookPath(tool); err != nil {
					t.Skip(tool + " is not installed: no package was built")
				}
			}
			tree := standInTree(t)
			build := func() string {
				output(t, tree, "sh", "configs/package.sh", kind, "v1.2.3", "arm64", "bin/syncagent", "bin/syncagent")
				return read(t, filepath.Join(tree, "dist", p.file))
			}
			first := build()
			if build() != first {
				t.Error("two builds differ")
			}
			list := output(t, tree, p.list("dist/"+p.file)...)
			for _, row := range append(p.rows,
				`/usr/lib/systemd/system/syncagent.service\n`, `/usr/lib/systemd/system/syncagent-mirror@.service\n`,
				`/usr/lib/systemd/system/syncagent-render@.service\n`, `/usr/lib/systemd/system-preset/90-syncagent.preset\n`,
				`/syncagent.service.d/~stop.conf\n`, `/syncagent-mirror@.service.d/~stop.conf\n`,
				`/syncagent-render@.service.d/~stop.conf\n`, `/syncagent-services.service.d/~stop.conf\n`,
				`/usr/lib/systemd/system/syncagent-shutdown.service\n`,
				`/usr/lib/sysusers.d/syncagent.conf\n`, `/usr/share/man/man1/syncagent.1.gz\n`, `/usr/share/syncagent/gitignore\n`,
				`/usr/share/bash-completion/completions/syncagent\n`, `/usr/share/doc/syncagent/syncagent.yaml\n`,
				`/usr/share/fish/vendor_completions.d/syncagent.fish\n`, `/usr/share/doc/syncagent/completion.ps1\n`,
				`/usr/share/doc/syncagent/docs/a.md\n`, `/usr/share/doc/syncagent/docs/a.png\n`, `/usr/share/doc/syncagent/licenses.txt\n`) {
				if !regexp.MustCompile(row).MatchString(list) {
					t.Errorf("no %s in\n%s", row, list)
				}
			}
			if kind == "rpm" && !strings.Contains(output(t, tree, "rpm", "-qpL", "dist/"+p.file), "licenses.txt") {
				t.Error("an installation without documents lacks the licences")
			}
			if kind == "deb" {
				output(t, tree, "sh", "-ec", `dpkg-deb -R "$0" files; cd files; md5sum --check DEBIAN/md5sums
					test "$(wc -l <DEBIAN/md5sums)" = "$(find usr -type f | wc -l)"`, "dist/"+p.file)
			}
			if p.not != "" && strings.Contains(list, p.not) {
				t.Errorf("it has %s", p.not)
			}
		})
	}
}

// etckeeper runs `git add --all` in /etc.
func TestGitLeavesTheSecretsInEtcAlone(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	const script = `mkdir -p syncagent/templates; printf %s "$0" >syncagent/.gitignore; cd syncagent
		touch identity.key identity.key.old admin.key invitation invitation.key syncagent.yaml syncagent.yaml.rpmsave ca.crt templates/a.key
		git init -q ..; git add --all ..; git ls-files`
	added := output(t, t.TempDir(), "sh", "-ec", script, read(t, "etc.gitignore"))
	if want := ".gitignore\nca.crt\ntemplates/a.key\n"; added != want {
		t.Errorf("git adds:\n%swant:\n%s", added, want)
	}
}

// TestVersionsSort holds that package managers take a later commit for an upgrade, with tags and without.
func TestVersionsSort(t *testing.T) {
	testkit.Slow(t)
	for _, tool := range []string{"dpkg", "dpkg-deb", "sh", "git"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(tool + " is not installed: no package was built")
		}
	}
	tree, before := standInTree(t), "0.0.0~fac63d2" // a package of the release
	for i, described := range []string{
		"fac63d2", "0a1b2c3", "v0.1.0-rc1", "v0.1.0-rc1-2-g0a1b2c3", "v0.1.0-rc10", "v0.1.0",
		"0.1.0+fe4ea137", "0.1.0+0a1b2c3d", "0.1.0+0a1b2c3d-dirty", "v0.1.1", "v0.1.1-10-g0a1b2c3", "0.2.0+0a1b2c3d", "0.9.0+fe4ea137", "v0.10.0",
	} {
		t.Setenv("SOURCE_DATE_EPOCH", strconv.Itoa(1790000000+i))
		output(t, tree, "sh", "configs/package.sh", "deb", described, "arm64", "bin/syncagent", "bin/syncagent")
		files, err := filepath.Glob(filepath.Join(tree, "dist", "*.deb"))
		if err != nil || len(files) != 1 {
			t.Fatal(files, err)
		}
		version := strings.TrimSpace(output(t, tree, "dpkg-deb", "--field", files[0], "Version"))
		if err := exec.Command("dpkg", "--compare-versions", before, "lt", version).Run(); err != nil {
			t.Errorf("%s of %s is no upgrade of %s: %v", version, described, before, err)
		}
		if err := os.Remove(files[0]); err != nil {
			t.Fatal(err)
		}
		before = version
	}
}

// standInTree is a source tree with a program that only writes what a package asks of it.
func standInTree(t *testing.T) string {
	t.Helper()
	tree := t.TempDir()
	if err := os.CopyFS(filepath.Join(tree, "configs"), os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"bin/syncagent": "#!/bin/sh\nif [ $1 = manpage ]; then echo page >$2/syncagent.1; else echo completion; fi\n",
		"docs/a.md":     "text",
		"docs/a.png":    "picture",
		"docs/a.svg":    "<svg/>",
	}
	for name := range strings.FieldsSeq("README.md CHANGELOG.md ARCHITECTURE.md SECURITY.md LICENSE bin/syncagent-licenses.txt agent/api/v1/syncagent.proto") {
		files[name] = "text"
	}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Join(tree, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(tree, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

// output runs a command in dir and returns what it prints.
func output(t *testing.T, dir string, words ...string) string {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Env = dir, append([]string{"SOURCE_DATE_EPOCH=1790000000"}, os.Environ()...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", words[0], err, out)
	}
	return string(out)
}
