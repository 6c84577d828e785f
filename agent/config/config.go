package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// Config holds the settings of an agent. The zero value is invalid: start from Default.
//
// A setting is its field, and nothing else: the comment is for operators, as `make proto` copies it to configs/syncagent.yaml, and
// these tags say the rest:
//
//	yaml     the key; joined by dots, keys are the paths of errors, variables and overrides
//	default  as a variable has it
//	oneof    the words that are allowed
//	path     it is a file or directory: a relative one starts at the directory of File
//	reload   it takes effect by Agent.Reload, all others wait for a restart
//	comment  it stands in a comment while it has its default, so that scripts can append it to the file
//	env      "no": only the file can set it
//
// Package spec has the settings of mirrors, templates and triggers, and describes their tags.
type Config struct {
	// File is where the settings were read from. Relative paths in it start at its directory, and identity.key,
	// admin.key and policy.txt lie beside it.
	File string `yaml:"-"`

	// The name of this host in its log, and while it waits to be admitted. Empty: the host name. Once it is admitted, other hosts use
	// its name in the policy.
	Name string `yaml:"name"`

	// Directory of the store and of the mirrors' state. Only one agent may use it.
	DataDir string `yaml:"data_dir" default:"/var/lib/syncagent" path:"true"`

	// The network that this agent belongs to, and the admin keys whose policies it follows. `syncagent init` and
	// `syncagent join` fill them in. After `syncagent acl handover` the agent trusts the new keys, and these lines stay as they are.
	Network string   `yaml:"network"`
	Admins  []string `yaml:"admins"`

	// Trust exactly the keys in `admins`, even if they have handed the network over to others.
	AdminsFixed bool `yaml:"admins_fixed" comment:"true"`

	// Where to listen for other agents: host:port, which means TCP and QUIC (UDP), or multiaddresses. Open this port in the firewall.
	// Prefer 0.0.0.0:7424 or an IP address: a host name binds only one of its addresses, which is often loopback.
	Listen []string `yaml:"listen" default:"/ip4/0.0.0.0/tcp/7424,/ip4/0.0.0.0/udp/7424/quic-v1,/ip6/::/tcp/7424,/ip6/::/udp/7424/quic-v1"`

	// Addresses to advertise to other agents. Only needed behind NAT and in containers.
	Announce []string `yaml:"announce"`

	// Seed hosts to connect to first: host:port, or multiaddresses with or without /p2p/ID. The agent discovers the other hosts through
	// them, and remembers their addresses. Two or three are enough.
	Bootstrap []string `yaml:"bootstrap" reload:"true"`

	// The token of the network, in place of the file network.token. `syncagent init --fleet` writes it; see docs/joining.md.
	NetworkToken string `yaml:"network_token" comment:"true" env:"no"`

	// An invitation that admits this host, as `syncagent acl invite` prints it. It is a secret, so a file that has it needs mode 0600.
	// With an invitation, the host generates its identity key at the first start.
	Invitation string `yaml:"invitation" comment:"true" env:"no"`

	// A file that contains the invitation, as an alternative to the setting above.
	InvitationPath string `yaml:"invitation_file" comment:"true" path:"true"`

	// The signed policy that a new host starts with, in place of the file policy.txt. `syncagent acl apply` changes the policy.
	FirstPolicy string `yaml:"first_policy" comment:"true" env:"no"`

	API APIConfig `yaml:"api"`

	// Permissions of local users on the socket; they never exceed the agent's own. If the list is empty, anyone who can open the socket
	// has the agent's permissions. Otherwise only root and the agent's user do. Other users get the permissions of all entries that
	// match them or their groups, and are refused if none matches. Entries look like this:
	//   - {user: deploy, rules: ["/certs rw", "/public read"]}     # read, write or rw, for the path and all below it
	//   - {group: ops, rules: ["/ rw", control]}                   # control: reload, pause, policy, names in status
	//   - {user: grafana, as: grafana}                             # what the policy allows to the identity grafana
	// An entry for a name in a client certificate (cn:NAME, spiffe://...) adds to its permissions over TLS, and does not affect the socket:
	//   - {user: "cn:acme", rules: ["/certs rw"]}                  # this agent signs its writes; it never gets control
	LocalRules []LocalRuleConfig `yaml:"local_rules" reload:"true"`

	Store  StoreConfig  `yaml:"store"`
	Limits LimitsConfig `yaml:"limits"`

	// Directories that are kept equal to a part of the store. The agent's user writes the files and runs the commands. For nginx -t and
	// others that need root, use `syncagent mirror --service` with the same settings. An entry looks like this:
	Mirrors []MirrorConfig `yaml:"mirrors" reload:"true"`

	// Files that are rendered from values of the store, see docs/templates.md. An entry looks like this:
	Templates []TemplateConfig `yaml:"templates" reload:"true" comment:"true"`

	// Values that this host keeps about itself, see docs/registrations.md. An entry looks like this:
	Registrations []RegistrationConfig `yaml:"registrations" reload:"true" comment:"true"`

	// Commands that run after mirrored files changed. A command reads the changed paths from standard input, and more in the
	// variables SYNCAGENT_PREFIX, SYNCAGENT_DIR, SYNCAGENT_CHANGED and SYNCAGENT_WRITE. An entry looks like this:
	Triggers []TriggerConfig `yaml:"triggers" reload:"true"`

	// Indexes for `syncagent ls --index NAME=VALUE` on this host. They cost memory in proportion to the values that they find. An
	// entry looks like this:
	//   - name: owner
	//     prefix: /apps                    # what is indexed
	//     json: meta.owner                 # by a field of values that are JSON: text, a number, true or false, or a list of them
	//   - name: host
	//     prefix: /hosts
	//     segment: 2                       # or by a segment of the path: web1 of /hosts/web1/facts
	Indexes []IndexConfig `yaml:"indexes" reload:"true"`

	Log     LogConfig     `yaml:"log"`
	Metrics MetricsConfig `yaml:"metrics"`
}

// APIConfig says where the API is served.
type APIConfig struct {
	// The local API. Without local_rules for users or groups, anyone who can open this socket has the agent's permissions.
	Socket     string   `yaml:"socket" default:"/run/syncagent/agent.sock" path:"true"`
	SocketMode FileMode `yaml:"socket_mode" default:"0660"`
	// Group of the socket; empty: the group that the agent runs as.
	SocketGroup string `yaml:"socket_group"`
	// The HTTP port, which needs no authentication: status page (/), health checks (/healthz, /readyz), Prometheus metrics (/metrics),
	// and the responses to ACME challenges that are stored below /acme. It serves no other paths or values. Empty: do not listen.
	HTTP string `yaml:"http" default:"127.0.0.1:7425"`
	// The API for other hosts, over TLS 1.3. Clients need a certificate, which `syncagent cert` makes:
	//   - of an identity key: the client can do what both that identity and this agent may do
	//   - signed by client_ca: the client can read what the policy allows for its name (cn:NAME, spiffe://...), and do what
	//     local_rules adds
	// The files are in PEM form, and are read again when they change.
	TLS TLSConfig `yaml:"tls"`
	// A file with one word: the password that makes the status page at api.http show path names (Authorization: Bearer WORD).
	TokenFile string `yaml:"token_file" reload:"true" path:"true"`
}

// Mode returns the mode of the socket: the default while a decimal number stands there, which Config.Check reports.
func (c *APIConfig) Mode() fs.FileMode {
	if c.SocketMode.Fault() != nil {
		return fs.FileMode(c.SocketMode.Bits() & Default().API.SocketMode)
	}
	return fs.FileMode(c.SocketMode)
}

// TLSConfig says where and how the API is served by TLS. Nothing is without Listen.
type TLSConfig struct {
	// Such as 0.0.0.0:7426. Empty: do not listen.
	Listen string `yaml:"listen"`
	Cert   string `yaml:"cert" reload:"true" path:"true"`
	Key    string `yaml:"key" reload:"true" path:"true"`
	// Empty: identity keys only.
	ClientCA string `yaml:"client_ca" reload:"true" path:"true"`
}

// StoreConfig sizes the store.
type StoreConfig struct {
	// With less free space than this on the disk of data_dir, the agent refuses puts, and fetches no large values. Below half of it,
	// it takes no data from other hosts, and writes no registrations. Reads, local deletes and mirrors continue.
	MinFree Size `yaml:"min_free" default:"256MiB"`
	// Retention of replaced and deleted values, at least 7d. If a value changes more often than every 30 seconds, the last version of
	// each 30 seconds is kept. Each version takes disk space like a current value, on every host that may read it.
	History Duration `yaml:"history" default:"7d"`
	// How long deletes made through this agent are remembered (as tombstones), at least 30d. A host that was offline for longer can
	// bring deleted values back. Each tombstone takes about 300 bytes on every host.
	Deletes Duration `yaml:"deletes" default:"90d" comment:"true"`
}

// LimitsConfig bounds what callers of the API can take, and peers.
type LimitsConfig struct {
	// Maximum number of concurrent API requests. More are refused with the code busy.
	Requests int `yaml:"requests" default:"1024" reload:"true"`
	// Maximum number of open watches. A busy one takes about 100 KiB of memory.
	Watches int `yaml:"watches" default:"10000" reload:"true"`
	// Bandwidth limit for each peer, in bytes per second received and sent. Bursts may be 64 times as large. Traffic above the limit is
	// throttled; nothing is refused or lost.
	PeerBytes Size `yaml:"peer_bytes" default:"32MiB" reload:"true"`
	// How many new agents one peer may introduce in an hour. An agent counts as new after its first start and after a loss of
	// data_dir. Data of further agents arrives later. An invited host counts as 1/64 of an agent. Raise this if you recreate hosts all
	// the time.
	PeerOrigins int `yaml:"peer_origins" default:"1024" reload:"true"`
	// The largest value that can be written through this agent, up to 1GiB. It does not limit what other agents accept.
	Value Size `yaml:"value" default:"64MiB" reload:"true"`
}

// LogConfig says what is logged and how.
type LogConfig struct {
	// debug (with a line per API request), info, warn or error.
	Level string `yaml:"level" default:"info" oneof:"debug info warn error" reload:"true"`
	// Log levels of individual components; empty: the level above. The field "part" of a log line names its component.
	Levels LevelsConfig `yaml:"levels"`
	// auto (text on a terminal, JSON otherwise), text or json.
	Format string `yaml:"format" default:"auto" oneof:"auto text json"`
	// Access log: a line at level info for each API request: caller, method, duration and result. Values are never logged.
	Requests bool `yaml:"requests" reload:"true"`
	// Turns on the access log, and adds the paths or prefixes that each request names. Anyone who can read the log then sees these names.
	Paths bool `yaml:"paths" reload:"true" comment:"true"`
}

// LevelsConfig has log levels of single parts. Empty ones are that of LogConfig.
type LevelsConfig struct {
	// Blocks, entries, disk.
	Store string `yaml:"store" oneof:"debug info warn error" reload:"true"`
	// Peers, synchronisation, gossip.
	Network string `yaml:"network" oneof:"debug info warn error" reload:"true"`
	// The network library. It never logs more than warnings and errors.
	Libp2p string `yaml:"libp2p" oneof:"debug info warn error" reload:"true"`
	API    string `yaml:"api" oneof:"debug info warn error" reload:"true"`
	// Mirrors and triggers.
	Mirrors string `yaml:"mirrors" oneof:"debug info warn error" reload:"true"`
}

// Each visits the parts that have a level of their own.
func (c LevelsConfig) Each(visit func(part, level string)) {
	for _, part := range settings(reflect.ValueOf(c), "") {
		if level := part.value.String(); level != "" {
			visit(part.key, level)
		}
	}
}

// MetricsConfig switches groups of metrics.
type MetricsConfig struct {
	// Also serve the metrics of the network library: about 400 more series.
	Libp2p bool `yaml:"libp2p" default:"true"`
}

// Default returns the settings that hold where nothing else is said.
func Default() (c Config) {
	setDefaults(reflect.ValueOf(&c).Elem())
	return c
}

// AgentName is the configured name, or the host's.
func (c *Config) AgentName() string {
	if c.Name != "" {
		return c.Name
	}
	if host, err := os.Hostname(); err == nil && host != "" {
		return host
	}
	return "syncagent"
}

// Addresses returns those at which others reach the agent: what it announces, or else where it listens.
func (c *Config) Addresses() []string {
	if len(c.Announce) > 0 {
		return c.Announce
	}
	return peeraddr.Reachable(c.Listen)
}

func (c *Config) beside(name string) string { return filepath.Join(filepath.Dir(c.File), name) }

// IdentityFile is where the agent's identity key lies.
func (c *Config) IdentityFile() string { return c.beside("identity.key") }

// AdminKeyFile is where the admin key lies as long as it is kept on this host.
func (c *Config) AdminKeyFile() string { return c.beside("admin.key") }

// InvitationFile is where a host keeps the key of the invitation by which it joined, if it did.
func (c *Config) InvitationFile() string { return c.beside("invitation.key") }

// TokenFile is where a host keeps the token by which it knows its network: it names the policy that was in force when
// the host joined, and the genesis that further tokens need.
func (c *Config) TokenFile() string { return c.beside("network.token") }

// HasStore reports whether an agent has run with this data directory, as far as the caller can see.
func (c *Config) HasStore() bool {
	// A rewrite and a rebuild replace the store by two renames. After a crash between them, only the next start gives it its name back.
	return slices.ContainsFunc([]string{"store", "store.scrub-old", "store.rebuilt"}, func(name string) bool {
		_, err := os.Stat(filepath.Join(c.DataDir, name))
		return err == nil
	})
}

// PeersFile is where the agent keeps the addresses of others.
func (c *Config) PeersFile() string { return filepath.Join(c.DataDir, "peers") }

// NetworkFile is where the agent notes the network of its store, for commands that must not open that.
func (c *Config) NetworkFile() string { return filepath.Join(c.DataDir, "network") }

// HeldFile is where the agent lists the files that ended services have left. The follower of the services file watches it.
func (c *Config) HeldFile() string { return filepath.Join(c.DataDir, HeldName) }

// HeldName is the base name of HeldFile.
const HeldName = "held.json"

// AliasFile is where the agent of an invited host keeps its identity line.
func (c *Config) AliasFile() string { return filepath.Join(c.DataDir, "alias") }

// PolicyFile is the signed policy that an agent without any takes at its start.
func (c *Config) PolicyFile() string { return c.beside("policy.txt") }

// Trust returns the network and the admins.
func (c *Config) Trust() (network record.NetworkID, admins []record.PublicKey, err error) {
	network, err = record.ParseNetworkID(c.Network)
	if err != nil {
		return network, nil, err
	}
	admins, err = acl.ParsePeerIDs(c.Admins)
	return network, admins, err
}

// Pins returns the admins from which this host follows handovers.
func (c *Config) Pins() (acl.Admins, error) {
	network, keys, err := c.Trust()
	pins := acl.Pin(network, keys)
	if c.AdminsFixed {
		pins = pins.Fixed()
	}
	return pins, err
}

// TokenText returns the text of the token with which this host joined.
func (c *Config) TokenText() (string, error) {
	if c.NetworkToken != "" {
		return c.NetworkToken, nil
	}
	text, err := usertext.ReadFile(c.TokenFile(), maxTokenBytes)
	return strings.TrimSpace(string(text)), err
}

// Token reads the token with which this host joined.
func (c *Config) Token() (*acl.Token, error) {
	text, err := c.TokenText()
	if err != nil {
		return nil, err
	}
	t, err := acl.ParseToken(text)
	if err == nil && t.Network.String() != c.Network {
		return nil, api.Errorf(api.CodeWrongNetwork, "it is of network %s, the configuration of %s", t.Network, c.Network)
	}
	return t, err
}

// PolicyFloor reads from the join token which policy was in force when this host joined. A host without the file, set
// up by hand, has no floor.
func (c *Config) PolicyFloor() (serial uint64, hash [32]byte, err error) {
	t, err := c.Token()
	if errors.Is(err, fs.ErrNotExist) {
		return 0, hash, nil
	}
	if err != nil {
		return 0, hash, &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("join token %s: %v", c.TokenFile(), err), Err: err,
			Hint: "restore the file: it is the token with which this host joined"}
	}
	return t.PolicySerial, t.PolicyHash, nil
}
