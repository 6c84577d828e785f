//go:build linux && !client

package hostcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
)

const playgroundIntro = `
Three agents are running: web1, web2 and web3. Try this in another terminal:

%[3]s  export %[4]s
  export SYNCAGENT_CONFIG=%[1]s/web1/syncagent.yaml
  echo world | syncagent put /hello -
  cat %[1]s/web3/files/hello                # a file on another host
  echo changed > %[1]s/web2/files/hello     # edit it on a third one
  syncagent history /hello
  syncagent hosts                           # or see %[2]s in a browser

Ctrl-C stops the agents and removes %[1]s.
`

// Playground returns the command `syncagent playground`.
func Playground(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "playground",
		SuggestFor: []string{"demo", "dev", "sandbox", "try"},
		Short:      "Try syncagent: start three agents on this machine",
		Long: `Try syncagent: start three agents on loopback, each with a mirror in a temporary directory. The
command prints what to try. Ctrl-C stops the agents and removes the directory.`,
		Example:     `  syncagent playground`,
		Annotations: cli.Manual("concepts.md"),
		RunE:        cli.Run(env, runPlayground),
	}
}

var playgroundHosts = []string{"web1", "web2", "web3"}

// runPlayground runs the agents in this process, by the command lines that an operator types.
func runPlayground(ctx context.Context, env *cli.Env, _ []string) (err error) {
	emptied := clearVariables()
	base := os.TempDir()
	if len(base) > 60 {
		base = "/tmp" // the path of a socket has at most 107 bytes
	}
	dir, err := os.MkdirTemp(base, "syncagent-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	env.Note("starting three agents in %s", dir)
	admit, err := newPlayground(ctx, env, dir)
	if err != nil {
		return err
	}

	pathLine, err := putOnPath(dir)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, len(playgroundHosts))
	var agents sync.WaitGroup
	defer agents.Wait()
	defer stop()
	for _, name := range playgroundHosts {
		agents.Go(func() {
			_, err := runLine(ctx, env, "agent", "--config", filepath.Join(dir, name, "syncagent.yaml"))
			ended <- fmt.Errorf("the agent of %s ended: %w", name, err)
		})
	}
	try := time.NewTicker(100 * time.Millisecond) // until the first agent serves
	defer try.Stop()
	for {
		select {
		case <-try.C:
			if _, err := runLine(ctx, env, admit...); err == nil {
				try.Stop()
				first := &cli.Env{ConfigFile: filepath.Join(dir, playgroundHosts[0], "syncagent.yaml")}
				fmt.Fprintf(env.Stdout, playgroundIntro, shell.Quote(dir), first.PageAddress(), pathLine, emptied)
			}
		case <-ctx.Done():
			return nil
		case err := <-ended:
			return err
		}
	}
}

// ourVariable matches the variables with settings for other agents.
var ourVariable = lazyregexp.New(`^SYNCAGENT_\w+$`)

// clearVariables removes the settings for other agents from this process. It returns the arguments of export that empty them in another
// shell of this user, with the two that name an agent in any case.
func clearVariables() string {
	emptied := []string{"SYNCAGENT_SERVER=", "SYNCAGENT_SOCKET="}
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if !ourVariable().MatchString(name) {
			continue
		}
		_ = os.Unsetenv(name)
		if name != "SYNCAGENT_CONFIG" && !slices.Contains(emptied, name+"=") {
			emptied = append(emptied, name+"=")
		}
	}
	return strings.Join(emptied, " ")
}

// putOnPath returns a line that makes syncagent mean this program in another shell, or nothing if it does already.
func putOnPath(dir string) (line string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if found, err := exec.LookPath("syncagent"); err == nil {
		if found, err := filepath.EvalSymlinks(found); err == nil && found == self {
			return "", nil
		}
	}
	bin := filepath.Join(dir, "bin") // the program's own directory may have other programs, and the program another name
	err = errors.Join(os.Mkdir(bin, 0o700), os.Symlink(self, filepath.Join(bin, "syncagent")))
	return "  export PATH=" + shell.Quote(bin) + `:"$PATH"` + "\n", err
}

// newPlayground makes the files of all hosts, and returns the command that admits those that joined.
func newPlayground(ctx context.Context, env *cli.Env, dir string) (admit []string, err error) {
	begin := []string{"init"}
	admit = []string{"acl", "admit", "--config", filepath.Join(dir, playgroundHosts[0], "syncagent.yaml")}
	for i, name := range playgroundHosts {
		host := filepath.Join(dir, name)
		printed, err := runLine(ctx, env, append(begin, "--dir", host, "--name", name, "--listen", "/ip4/127.0.0.1/tcp/0")...)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			begin = []string{"join", printed}
		} else {
			admit = append(admit, printed)
		}
		file := filepath.Join(host, "syncagent.yaml")
		config, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		config = bytes.Replace(config, []byte("mirrors: []"), []byte("mirrors: [{prefix: /, dir: files, mode: both}]"), 1)
		if err := errors.Join(os.WriteFile(file, config, 0o600), os.Mkdir(filepath.Join(host, "files"), 0o700)); err != nil {
			return nil, err
		}
	}
	return admit, nil
}

// runLine runs a command line of this program to its end, and returns the last line that it printed.
func runLine(ctx context.Context, env *cli.Env, args ...string) (string, error) {
	last := func(b *bytes.Buffer) string {
		lines := strings.Split(strings.TrimSpace(b.String()), "\n")
		return lines[len(lines)-1]
	}
	var stdout, stderr bytes.Buffer
	if env.Program.Run(ctx, append(args, "--quiet"), strings.NewReader(""), &stdout, &stderr) != cli.ExitOK {
		return "", errors.New(last(&stderr))
	}
	return last(&stdout), nil
}
