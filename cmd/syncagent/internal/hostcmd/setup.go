//go:build linux && !client

package hostcmd

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/services"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/configs"
	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/shell"
)

// What init and join have in common: where they put files, what they find there, and the settings that they write.

type setupOptions struct {
	dir, name string
	listen    []string
	http      string
	services  bool
}

func (o *setupOptions) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.dir, "dir", "", "put all files into `DIR` and use free ports (default: the standard directories of the system or user)")
	f.StringVar(&o.name, "name", "", "`NAME` of this host in the policy (default: the host name)")
	f.StringSliceVar(&o.listen, "listen", nil, "`ADDR` on which to listen for other agents, host:port or a multiaddress; port 0 picks a free one")
	f.StringVar(&o.http, "http", "", "`HOST:PORT` of the status page, health and metrics (default 127.0.0.1:7425; with --dir, a free port)")
	f.BoolVar(&o.services, "services", false, "start the agent, and run the services of this host's groups as root (see syncagent services apply)")
}

// noteIgnored names the options that have no effect on a host that is set up already.
func noteIgnored(env *cli.Env, o setupOptions, cfg config.Config) {
	if o.name != "" && o.name != cfg.Name {
		env.Note("--name %s is ignored: this host has a name already; change it in %s and in the policy", o.name, cfg.File)
	}
	if len(o.listen) > 0 && !slices.Equal(o.listen, cfg.Listen) {
		env.Note("--listen is ignored: change listen in %s", cfg.File)
	}
	noteIgnoredHTTP(env, o, cfg)
}

// noteIgnoredHTTP says that --http does not change an existing file.
func noteIgnoredHTTP(env *cli.Env, o setupOptions, cfg config.Config) {
	if o.http != "" && o.http != cfg.API.HTTP {
		env.Note("--http is ignored: change api.http in %s", cfg.File)
	}
}

// layout says where init and join put their files.
type layout struct {
	file    string // the configuration; keys, policy and token lie beside it
	dataDir string // as it is written into the configuration: relative to it in a private folder
	socket  string
	private bool // everything is in one folder of the user's choice; the host may have several, so free ports are picked
}

// newLayout follows --dir or --config. Without them, root gets the system's folders, and other users those of the XDG base
// directory specification.
func newLayout(env *cli.Env, dir string) (layout, error) {
	if err := env.CheckNoClientFile(); err != nil && (dir == "" || env.GivenGlobal("config")) {
		return layout{}, err
	}
	file := env.HostConfig()
	if dir != "" {
		file = cmp.Or(file, filepath.Join(dir, "syncagent.yaml"))
		if !sameFolder(dir, filepath.Dir(file)) {
			given := "--config"
			if os.Getenv("SYNCAGENT_CONFIG") == file {
				given = "SYNCAGENT_CONFIG"
			}
			return layout{}, cli.Usagef("--dir %s and %s %s name different directories", dir, given, file).WithHint("leave out --dir or %s", given)
		}
	}
	switch {
	case file != "":
		file, err := filepath.Abs(file)
		return layout{file: file, dataDir: "data", socket: "agent.sock", private: true}, err // relative, so that the directory can be moved
	case os.Geteuid() == 0:
		d := config.Default()
		return layout{file: config.SystemFile, dataDir: d.DataDir, socket: d.API.Socket}, nil
	}
	return userLayout()
}

func sameFolder(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}

func userLayout() (layout, error) {
	config, err := os.UserConfigDir()
	if err != nil {
		return layout{}, err
	}
	state, err := userfile.StateHome()
	if err != nil {
		return layout{}, err
	}
	state = filepath.Join(state, "syncagent")
	l := layout{
		file:    filepath.Join(config, "syncagent", "syncagent.yaml"),
		dataDir: filepath.Join(state, "data"),
		socket:  filepath.Join(state, "agent.sock"),
	}
	if run := os.Getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(run) {
		l.socket = filepath.Join(run, "syncagent", "agent.sock")
	}
	return l, nil
}

// dataFolder returns the path of the data directory that a configuration names.
func (l layout) dataFolder(data string) string {
	if filepath.IsAbs(data) {
		return data
	}
	return filepath.Join(filepath.Dir(l.file), data)
}

// quotedFlag returns the flag that names this configuration in a suggested command, or "" if it is the default.
func (l layout) quotedFlag() string {
	if !l.private {
		return ""
	}
	return " --config " + shell.Quote(l.file)
}

// setup is a host on its way into a network.
type setup struct {
	layout
	old       config.Config // what is there; without a configuration, its File is empty
	cfg       config.Config // what it becomes; unset if old has a network
	leftovers *leftovers    // of a network whose configuration is gone; nil: none
	starts    bool          // the command starts the agent
}

// beginSetup looks at what is there. It changes nothing.
func beginSetup(env *cli.Env, o setupOptions) (s setup, err error) {
	s.layout, err = newLayout(env, o.dir)
	if err != nil {
		return s, err
	}
	if o.services {
		s.starts = true
		if err := services.CheckHost(s.file); err != nil {
			return s, err
		}
	}
	s.old, err = config.Load(s.file, nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) || s.old.Network != "" {
		return s, err
	}
	s.cfg, err = s.newConfig(o)
	if err != nil {
		return s, err
	}
	if err := s.chooseOwnPlaces(env); err != nil {
		return s, err
	}
	if s.old.File != "" {
		noteIgnoredHTTP(env, o, s.old)
		if _, err := s.cfg.Change(s.old); err != nil { // a later refusal would leave the files of half a network
			return s, err
		}
	}
	s.leftovers, err = s.findLeftovers(s.cfg)
	return s, err
}

// newConfig returns the settings of a host that joins its first network: those of old, or the defaults if there are none, with
// the options.
func (s *setup) newConfig(o setupOptions) (config.Config, error) {
	cfg, fresh := s.old, s.old.File == ""
	if fresh {
		cfg = config.Default()
		cfg.File, cfg.DataDir, cfg.API.Socket = s.file, s.dataDir, s.socket
	} else if len(o.listen) == 0 {
		o.listen = s.old.Listen
	}
	if o.name != "" || cfg.Name == "" {
		cfg.Name = cmp.Or(o.name, cfg.AgentName())
	}
	if err := acl.CheckAlias(cfg.Name); err != nil {
		return cfg, cli.Usagef("name of this host: %v", err).WithHint("choose one with --name")
	}
	var err error
	cfg.Listen, err = listenAddresses(signing.TrimPeers(o.listen), s.private)
	if err != nil {
		return cfg, err
	}
	if o.http != "" {
		cfg.API.HTTP = o.http
	} else if fresh && s.private {
		cfg.API.HTTP, err = freeHTTP(cfg.Listen)
		if err != nil {
			return cfg, err
		}
	}
	for _, f := range cfg.Check() {
		if !f.Missing {
			return cfg, cli.Usagef("%s", f)
		}
	}
	return cfg, nil
}

const hintDataDir = "run this as root, or set data_dir in %s to a directory that you may write to"

// makeFiles makes the folders that are missing, and returns the identity of the host.
func (s *setup) makeFiles() (ed25519.PrivateKey, error) {
	if err := os.MkdirAll(filepath.Dir(s.file), 0o755); err != nil {
		return nil, setupFailure("directory", filepath.Dir(s.file), err)
	}
	data := s.dataFolder(s.cfg.DataDir)
	if err := os.MkdirAll(data, 0o700); err != nil {
		if s.old.File != "" {
			return nil, cli.CreateFailure("directory", data, err).WithHint(hintDataDir, s.file)
		}
		return nil, setupFailure("directory", data, err)
	}
	return loadOrCreateKey(s.cfg.IdentityFile())
}

// setupFailure is CreateFailure for what init and join create.
func setupFailure(what, name string, err error) *api.Error {
	f := cli.CreateFailure(what, name, err)
	if errors.Is(err, fs.ErrPermission) {
		return f.WithHint("run this as root, or choose a directory that you may write to with --dir")
	}
	return f
}

// leftovers are the files of a network on a host without its configuration. Purging a package, for example, removes the
// configuration and leaves keys, policy, token and data.
type leftovers struct {
	file    string           // the first that was found
	network record.NetworkID // zero if the file does not name it
	token   string           // the token that the host joined with; empty if it is missing
	data    string           // the store; empty if it is missing
}

// findLeftovers looks beside the configuration and in the data directory. It returns nil if there are no files of a network.
// Keys do not count: a host may have them before it joins one.
func (l layout) findLeftovers(cfg config.Config) (*leftovers, error) {
	store := filepath.Join(l.dataFolder(cfg.DataDir), "store")
	for _, file := range []string{cfg.TokenFile(), cfg.PolicyFile(), store} {
		if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil && file == store {
			return nil, cli.ReadFailure("file", file, err).WithHint(hintDataDir, l.file)
		} else if err != nil {
			return nil, cli.ReadFailure("file", file, err)
		}
		r := &leftovers{file: file}
		if len(safepath.Existing(store)) > 0 {
			r.data = store
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return r, nil //nolint:nilerr // the store is a folder, and a file that cannot be read exists all the same
		}
		if t, err := acl.ParseToken(string(text)); err == nil {
			r.network, r.token = t.Network, strings.TrimSpace(string(text))
		} else if p, err := acl.ParseSigned(text); err == nil {
			r.network = p.Network
		}
		return r, nil
	}
	return nil, nil
}

// refuseInit explains how a host recovers that lost only its configuration.
func (r *leftovers) refuseInit(l layout, name string) *api.Error {
	if filepath.Base(r.file) == "policy.txt" && r.network == (record.NetworkID{}) && r.data == "" {
		return api.Errorf("has_network", "%s is no signed policy, and init would replace it", r.file).
			WithHint("rename it; once the agent runs, add its rules to the output of `syncagent acl show`, and run `syncagent acl apply FILE`")
	}
	of := "a network"
	if r.network != (record.NetworkID{}) {
		of = "network " + r.network.String()
	}
	f := api.Errorf("has_network", "this host belongs to %s already: %s exists", of, r.file)
	if r.token == "" {
		return f.WithHint("to join it again, run `syncagent token` on another host and `syncagent join TOKEN%s` here; keys, policy and data stay\n"+
			"for another network, choose another directory with --dir, or move %s away", l.quotedFlag(), r.file)
	}
	if name != "" {
		name = " --name " + shell.Quote(name)
	}
	return f.WithHint("`syncagent join \"$(cat %s)\"%s%s` writes a new configuration and keeps keys, policy and data\n"+
		"for another network, choose another directory with --dir", shell.Quote(r.file), name, l.quotedFlag())
}

// pinAdmins adds admin keys to those that a configuration has already.
func pinAdmins(cfg *config.Config, admins []record.PublicKey) {
	for _, id := range acl.PeerIDs(admins) {
		if !slices.Contains(cfg.Admins, id) {
			cfg.Admins = append(cfg.Admins, id)
		}
	}
}

// saveConfig writes the configuration that init or join made. Old is what was there, without a File if that is nothing: of an existing
// file, such as a package installs, only the lines of the settings that changed are replaced.
func saveConfig(old, cfg config.Config) error {
	if old.File == "" {
		return config.Write(cfg.File, cfg)
	}
	text, err := cfg.Change(old)
	if err != nil || text == nil {
		return err
	}
	// The rpm's file is private in case one with an invitation is copied over it. Without that secret, other users need its settings.
	if packaged, _ := os.ReadFile(cfg.File); systemd.Agent.Reads(cfg.File) && bytes.Equal(packaged, configs.Example) {
		return userfile.Write(cfg.File, text, cfg.FileMode())
	}
	return userfile.Write(cfg.File, text, userfile.KeepMode)
}

// loadOrCreateKey returns the key in file, and creates one if there is no such file.
func loadOrCreateKey(file string) (ed25519.PrivateKey, error) {
	key, err := keys.Load(file)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key, err = keys.Create(file)
	if err != nil {
		return nil, setupFailure("key file", file, err)
	}
	return key, nil
}
